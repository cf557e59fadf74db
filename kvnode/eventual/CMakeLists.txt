# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_eventual
  SOURCES answers.cc context.cc driver.cc exchange.cc hints.cc inspection.cc journal.cc layout.cc
          local_reader.cc put_retries.cc recent_puts.cc lost_rows.cc rollback.cc scrubber.cc
          lww_history.cc messages.cc peer_clocks.cc purger.cc reads.cc replica_service.cc
          replicas.cc rows.cc synchronizer.cc transfer.cc votes.cc write_router.cc writes.cc
          clock_witness.cc
  DEPS metaring_quorum metaring_log metaring_placement metaring_state metaring_store)
