# SPDX-License-Identifier: Apache-2.0
# Its Text of parts would hide that of messages.
set_source_files_properties(messages.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
metaring_test(cluster_test
  SOURCES agreement_test.cc convergence_test.cc failure_detector_test.cc groups_test.cc
          eventual_plan_test.cc pending_drop_test.cc
          link_node.cc map_edit_test.cc map_record_test.cc map_wire_test.cc maps.cc messages.cc
          peer_links_test.cc peer_wire_test.cc slot_step_test.cc ../rpc/held_port.cc ../rpc/pki.cc
  DEPS metaring_cluster metaring_sim)
metaring_test(controller_test ONE_THREAD
  SOURCES controller_test.cc node_changes_test.cc replica_move_test.cc voter_plan_test.cc
          full_nodes_test.cc readmission_test.cc ../strong/cluster.cc
  DEPS metaring_controller metaring_sim_cluster)
