// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/ring_picture.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <map>
#include <nlohmann/json.hpp>
#include <set>
#include <string_view>

#include "kvnode/ctl/cluster/ask_nodes.h"

namespace metaring::ctl {
namespace {

constexpr auto kRow = "{:<3} {:>5} {:<16} {:<10} {:<8} {:>6} {:>7} {:>8} {:>7} {:>7} {:>7}\n";

double Percent(double part, double whole) {
  return whole > 0 ? 100 * part / whole : 0;
}

double Rounded(double value) {
  return std::round(value * 1e3) / 1e3;
}

placement::NodeLoad LoadOf(const std::vector<placement::NodeLoad>& loads, NodeId node) {
  const auto found =
      std::find_if(loads.begin(), loads.end(), [&](const auto& load) { return load.node == node; });
  placement::NodeLoad none;
  none.node = node;
  return found == loads.end() ? none : *found;
}

}  // namespace

char LetterOf(size_t index) {
  constexpr std::string_view kLetters =
      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
  return index < kLetters.size() ? kLetters[index] : '*';
}

RingPicture::RingPicture(client::ClusterMap map, uint32_t replicas)
    : map_(std::move(map)),
      ring_(map_),
      replicas_(ring_.EffectiveReplicas(replicas)),
      loads_(ring_.node_count() == 0 ? std::vector<placement::NodeLoad>()
                                     : placement::LoadsOf(map_, ring_, replicas)) {}

uint32_t RingPicture::TokensOf(NodeId node) const {
  return static_cast<uint32_t>(
      std::count_if(map_.tokens.begin(), map_.tokens.end(),
                    [&](const placement::Token& token) { return token.node == node; }));
}

std::string RingPicture::Table() const {
  std::set<std::string> racks;
  const auto nodes = NodesOf(map_);
  for (const client::ClusterNode& node : nodes) racks.insert(node.rack);
  const placement::Imbalance imbalance = placement::ImbalanceOf(loads_);
  std::string text = fmt::format(
      "cluster    {}\nring       {} slots, {} nodes in {} {}, epoch {}\n"
      "replicas   {} of each slot\n"
      "imbalance  {:.3f} of replicas, {:.3f} of first replicas (fullest node by its fair share)\n",
      Escaped(map_.cluster_id), map_.ring_size, nodes.size(), racks.size(),
      racks.size() == 1 ? "rack" : "racks", map_.epoch, replicas_, imbalance.replicas,
      imbalance.primaries);
  text += fmt::format(fmt::runtime(kRow), "", "NODE", "NAME", "RACK", "STATE", "WEIGHT", "TOKENS",
                      "REPLICAS", "SHARE", "FAIR", "FIRST");
  const double all = double(map_.ring_size) * replicas_;
  for (size_t i = 0; i < nodes.size(); ++i) {
    const client::ClusterNode& node = nodes[i];
    const placement::NodeLoad load = LoadOf(loads_, node.id);
    text += fmt::format(fmt::runtime(kRow), LetterOf(i), node.id.value(), Escaped(node.name),
                        node.rack.empty() ? "-" : Escaped(node.rack),
                        placement::NodeStateName(node), node.weight, TokensOf(node.id),
                        load.replicas, fmt::format("{:.1f}%", Percent(load.replicas, all)),
                        fmt::format("{:.1f}%", Percent(load.fair_replicas, all)), load.primaries);
  }
  return text;
}

std::string RingPicture::Picture() const {
  std::map<NodeId, char> letters;
  const auto nodes = NodesOf(map_);
  for (size_t i = 0; i < nodes.size(); ++i) letters[nodes[i].id] = LetterOf(i);
  std::string slots(map_.ring_size, '.');
  for (const placement::Token& token : map_.tokens) {
    const auto letter = letters.find(token.node);
    if (letter != letters.end()) slots[token.slot.value()] = letter->second;
  }
  const uint32_t step = (map_.ring_size + kPictureMax - 1) / kPictureMax;
  std::string text = step == 1 ? "" : fmt::format("each letter stands for {} slots\n", step);
  for (uint32_t row = 0; row < map_.ring_size; row += kPictureWidth * step) {
    text += fmt::format("{:>5}  ", row);
    for (uint32_t i = 0; i < kPictureWidth && row + i * step < map_.ring_size; ++i) {
      text += slots[row + i * step];
    }
    text += '\n';
  }
  return text;
}

nlohmann::json RingPicture::ToJson() const {
  nlohmann::json nodes = nlohmann::json::array();
  const double all = double(map_.ring_size) * replicas_;
  for (const client::ClusterNode& node : NodesOf(map_)) {
    const placement::NodeLoad load = LoadOf(loads_, node.id);
    nlohmann::json tokens = nlohmann::json::array();
    for (const placement::Token& token : map_.tokens) {
      if (token.node == node.id) tokens.push_back(token.slot.value());
    }
    nodes.push_back({{"id", node.id.value()},
                     {"name", node.name},
                     {"rack", node.rack},
                     {"state", placement::NodeStateName(node.state)},
                     {"weight", node.weight},
                     {"tokens", std::move(tokens)},
                     {"replicas", load.replicas},
                     {"first_replicas", load.primaries},
                     {"share", Rounded(all > 0 ? load.replicas / all : 0)},
                     {"fair_share", Rounded(all > 0 ? load.fair_replicas / all : 0)}});
  }
  const placement::Imbalance imbalance = placement::ImbalanceOf(loads_);
  return {{"cluster_id", map_.cluster_id},
          {"epoch", map_.epoch},
          {"ring_size", map_.ring_size},
          {"replicas", replicas_},
          {"imbalance",
           {{"replicas", Rounded(imbalance.replicas)},
            {"first_replicas", Rounded(imbalance.primaries)}}},
          {"nodes", std::move(nodes)}};
}

}  // namespace metaring::ctl
