# SPDX-License-Identifier: Apache-2.0
# The decisions, without I/O. tests/sim compiles them once more with planted bugs.
metaring_library(metaring_controller
  SOURCES controller.cc convergence.cc convergence_driver.cc failure_detector.cc groups.cc
          map_edit.cc map_plan.cc eventual_plan.cc node_report.cc voter_plan.cc full_nodes.cc
          pending_drop.cc readmission.cc
  DEPS metaring_client metaring_strong metaring_placement metaring_rpc metaring_wire_node
       metaring_base)

metaring_library(metaring_cluster
  SOURCES agreement.cc cluster_state.cc
          map_file.cc map_record.cc newcomer.cc peer_encode.cc peer_inbox.cc peer_link.cc
          peer_links.cc peer_wire.cc side_channel.cc slot_step.cc recovery_driver.cc split_driver.cc
  DEPS metaring_controller metaring_client metaring_fiber metaring_strong metaring_placement
       metaring_rpc metaring_wire
       metaring_wire_node metaring_base)
