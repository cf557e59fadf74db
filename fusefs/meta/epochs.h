// SPDX-License-Identifier: Apache-2.0
//
// Epochs: what a mount with a session knows of the leftovers that it makes (records.h).
//
// Time is cut into epochs of a few seconds. The first leftover beside a directory in an epoch comes
// with a note under the volume's own keys, in the same transaction, so that whoever has to finish
// the removals of this mount, also after its death, finds them without a walk over the tree. An
// epoch that is over is swept when nobody can need its leftovers any more (fusefs/session).
#ifndef METARING_FUSEFS_META_EPOCHS_H_
#define METARING_FUSEFS_META_EPOCHS_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <unordered_map>
#include <vector>

#include "fusefs/meta/records.h"
#include "fusefs/meta/usage.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs {

// Thread-safe. Whoever leaves something holds it until that is done or has failed: with no other
// holder than its owner, nothing of it is under way.
class Epoch {
 public:
  Epoch(SessionId session, uint64_t number) : session_(session), number_(number) {}

  SessionId session() const { return session_; }
  // Unlike that of any other epoch of the volume.
  uint64_t number() const { return number_; }

  // Whether what is left beside `home` now must come with a note.
  bool NeedsNote(Ino home) const;
  // It is there, with a note, or may be; `erasable` is what will go with it.
  enum class Certainty { kMaybe, kSurely };
  void Left(Ino home, const Usage& erasable, Certainty certainty);
  // Notes that were acknowledged may be lost, so each is written again when it is next needed.
  void DoubtNotes();
  // Where something was or may have been left.
  std::vector<Ino> homes() const;
  // What Left has added since the last call.
  Usage TakeErasable();

 private:
  const SessionId session_;
  const uint64_t number_;
  mutable Mutex mutex_;
  std::unordered_map<Ino, Certainty> homes_ GUARDED_BY(mutex_);
  Usage erasable_ GUARDED_BY(mutex_);
};

// Thread-safe.
class Epochs {
 public:
  // `left` is called when something is left and nothing was in this epoch; it must not call back.
  // Before anything else, once.
  void NotifyBy(std::function<void()> left) { left_ = std::move(left); }

  // Null before the first has begun.
  std::shared_ptr<Epoch> current() const;
  // Ends the last one, which is returned (null: there was none), and begins another.
  std::shared_ptr<Epoch> Begin(SessionId session, uint64_t number);

  // Epoch::Left, for what is to be counted as free from now on.
  void Left(Epoch& epoch, Ino home, const Usage& erasable, Epoch::Certainty certainty);
  // The leftovers of an epoch were gone through.
  void Swept(Epoch& epoch);
  // What is in use only until a sweep, as far as is known here.
  Usage erasable() const;

 private:
  std::function<void()> left_;
  mutable Mutex mutex_;
  std::shared_ptr<Epoch> current_ GUARDED_BY(mutex_);
  bool any_left_ GUARDED_BY(mutex_) = false;  // since Begin
  Usage erasable_ GUARDED_BY(mutex_);
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_META_EPOCHS_H_
