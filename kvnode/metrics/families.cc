// SPDX-License-Identifier: Apache-2.0
#include "kvnode/metrics/families.h"

#include <fmt/format.h>
#include <prometheus/text_serializer.h>

#include <cmath>
#include <limits>

#include "kvnode/base/check.h"
#include "kvnode/base/utf8.h"

namespace metaring::metrics {
namespace {

using prometheus::ClientMetric;
using prometheus::MetricFamily;
using prometheus::MetricType;

constexpr double kMicrosPerSecond = 1e6;
constexpr std::string_view kSeconds = "seconds";

// Names and values of one family as whole numbers.
class WholeNumbers {
 public:
  WholeNumbers(const MetricFamily& family, std::map<std::string, int64_t>& out)
      : name_(family.name), out_(out) {
    const size_t at = name_.find(kSeconds);
    if (at == std::string::npos) return;
    name_.replace(at, kSeconds.size(), "microseconds");
    scale_ = kMicrosPerSecond;
  }

  void Put(const char* suffix, const ClientMetric& metric, double value) {
    Set(suffix, TextOf(metric), std::llround(value * scale_));
  }
  void PutHistogram(const ClientMetric& metric) {
    const std::string labels = TextOf(metric);
    Set("_count", labels, static_cast<int64_t>(metric.histogram.sample_count));
    Set("_sum", labels, std::llround(metric.histogram.sample_sum * scale_));
    uint64_t below = 0;
    for (const ClientMetric::Bucket& bucket : metric.histogram.bucket) {
      if (bucket.cumulative_count == std::exchange(below, bucket.cumulative_count)) continue;
      const std::string bound = std::isinf(bucket.upper_bound)
                                    ? "+Inf"
                                    : fmt::format("{}", std::llround(bucket.upper_bound * scale_));
      Set("_bucket", fmt::format("{}{}le=\"{}\"", labels, labels.empty() ? "" : ",", bound),
          static_cast<int64_t>(bucket.cumulative_count));
    }
  }

 private:
  static std::string TextOf(const ClientMetric& metric) {
    std::string text;
    for (const ClientMetric::Label& label : metric.label) {
      text += fmt::format("{}{}=\"{}\"", text.empty() ? "" : ",", label.name, label.value);
    }
    return text;
  }
  void Set(const char* suffix, const std::string& labels, int64_t value) {
    out_[labels.empty() ? name_ + suffix : fmt::format("{}{}{{{}}}", name_, suffix, labels)] =
        value;
  }

  std::string name_;
  double scale_ = 1;
  std::map<std::string, int64_t>& out_;
};

// Prometheus rejects a whole page that is not UTF-8, so other bytes become \xHH.
std::string LabelValue(std::string_view raw) {
  std::string text;
  while (!raw.empty()) {
    const size_t length = Utf8Length(raw);
    text += length > 0 ? std::string(raw.substr(0, length)) : EscapedAscii(raw.substr(0, 1));
    raw.remove_prefix(length > 0 ? length : 1);
  }
  return text;
}

}  // namespace

Families& Families::Counter(std::string_view name, std::string_view help) {
  return Begin(name, help, MetricType::Counter);
}

Families& Families::Gauge(std::string_view name, std::string_view help) {
  return Begin(name, help, MetricType::Gauge);
}

Families& Families::Histogram(std::string_view name, std::string_view help) {
  return Begin(name, help, MetricType::Histogram);
}

Families& Families::Begin(std::string_view name, std::string_view help, MetricType type) {
  families_.push_back({std::string(name), std::string(help), type, {}});
  return *this;
}

ClientMetric& Families::NewSample(Labels labels) {
  CHECK(!families_.empty());
  ClientMetric& metric = families_.back().metric.emplace_back();
  for (const auto& [name, value] : labels) {
    metric.label.push_back({std::string(name), LabelValue(value)});
  }
  return metric;
}

Families& Families::Add(double value, Labels labels) {
  ClientMetric& metric = NewSample(labels);
  CHECK(families_.back().type != MetricType::Histogram);
  metric.counter.value = metric.gauge.value = value;
  return *this;
}

Families& Families::AddMicros(uint64_t micros, Labels labels) {
  return Add(static_cast<double>(micros) / kMicrosPerSecond, labels);
}

Families& Families::Add(const HistogramCounts& counts, Labels labels) {
  ClientMetric& metric = NewSample(labels);
  CHECK(families_.back().type == MetricType::Histogram);
  ClientMetric::Histogram& out = metric.histogram;
  const HistogramScale& scale = *counts.scale;
  for (size_t i = 0; i < counts.counts.size(); ++i) {
    out.sample_count += counts.counts[i];
    const double bound = i < scale.bounds.size()
                             ? static_cast<double>(scale.bounds[i]) / scale.per_unit
                             : std::numeric_limits<double>::infinity();
    out.bucket.push_back({out.sample_count, bound});
  }
  out.sample_sum = static_cast<double>(counts.sum) / scale.per_unit;
  return *this;
}

std::string Families::Text() const {
  return prometheus::TextSerializer().Serialize(families_);
}

std::map<std::string, int64_t> Families::Scalars() const {
  std::map<std::string, int64_t> scalars;
  for (const MetricFamily& family : families_) {
    WholeNumbers numbers(family, scalars);
    for (const ClientMetric& metric : family.metric) {
      if (family.type == MetricType::Histogram) {
        numbers.PutHistogram(metric);
      } else {
        numbers.Put("", metric, metric.gauge.value);
      }
    }
  }
  return scalars;
}

}  // namespace metaring::metrics
