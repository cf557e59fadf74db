# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_rpc
  SOURCES admission.cc asio_impl.cc call.cc certificates.cc channel.cc channel_core.cc codec.cc
          delay.cc frame.cc identity.cc io_threads.cc link.cc name_lookup.cc pem_files.cc
          revocation.cc server.cc server_connection.cc stream.cc tls.cc
  DEPS metaring_base PkgConfig::THRIFT PkgConfig::OPENSSL Threads::Threads)
target_link_libraries(metaring_rpc PRIVATE metaring_asio)

# Every source that includes Asio needs the same definitions. Without the last one, Asio picks its
# allocator by the headers included before it, and one source frees what another allocated.
add_library(metaring_asio INTERFACE)
target_compile_definitions(metaring_asio
  INTERFACE ASIO_STANDALONE ASIO_NO_DEPRECATED ASIO_SEPARATE_COMPILATION
            ASIO_DISABLE_STD_ALIGNED_ALLOC)
# A program that links libmetaring.a may have its own Asio, with other definitions. So this copy
# gets private names: the namespace, and what Asio defines outside it.
foreach(name asio asio_detail_posix_thread_function asio_signal_handler asio_handler_alloc_helpers)
  target_compile_definitions(metaring_asio INTERFACE ${name}=metaring_${name})
endforeach()
if(METARING_SANITIZE MATCHES "thread")
  # ThreadSanitizer does not know fences; Asio's queues have a mutex, which it does.
  target_compile_definitions(metaring_asio INTERFACE ASIO_DISABLE_FENCED_BLOCK)
endif()
