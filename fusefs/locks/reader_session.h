// SPDX-License-Identifier: Apache-2.0
//
// ReaderSession: the session of a read-only mount, which needs one only to own locks. It has the
// record of any other session, but follows and sweeps nothing.
#ifndef METARING_FUSEFS_LOCKS_READER_SESSION_H_
#define METARING_FUSEFS_LOCKS_READER_SESSION_H_

#include "fusefs/session/others.h"
#include "fusefs/session/volume_session.h"

namespace metaring::fusefs {

// One caller.
class ReaderSession {
 public:
  // `ctx` outlives it.
  ReaderSession(const Context& ctx, SessionOptions options);

  // Call once per period. Begins a session if there is none, or if others have ended it. Reports
  // to SessionOptions::renewed.
  Status Renew();
  Status End();

 private:
  // False: the record of an existing session is gone.
  Result<bool> Write(SessionId session);

  const Context& ctx_;
  const SessionOptions options_;
  SessionRecord record_;
  SessionId id_;  // zero: none
  Others others_;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_LOCKS_READER_SESSION_H_
