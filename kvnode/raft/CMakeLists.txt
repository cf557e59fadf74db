# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_raft
  SOURCES configuration.cc confirm.cc core.cc core_deferral.cc core_election.cc core_follower.cc
          core_leader.cc core_requests.cc log_view.cc message.cc progress.cc read_gate.cc support.cc
          core_force.cc
  DEPS metaring_base)
