// SPDX-License-Identifier: Apache-2.0
//
// A thread-local object that can also be used while its thread or the process exits.
//
// Programs call libmetaring from atexit handlers, and from the destructors of their own static and
// thread-local objects. A plain thread_local with a destructor may be destroyed by then.
#ifndef METARING_KVNODE_BASE_PER_THREAD_H_
#define METARING_KVNODE_BASE_PER_THREAD_H_

#include <cxxabi.h>

#include <utility>

namespace metaring {

// The calling thread's one T. It is destroyed when the thread exits. A later call creates another,
// which is destroyed too unless the destructors of thread-local objects have all run.
template <typename T>
T& PerThread() {
  static thread_local T* object = nullptr;
  if (object == nullptr) [[unlikely]] {
    object = new T();
    // The address tells the C library which shared object must stay loaded for the destructor.
    static char in_this_library = 0;
    abi::__cxa_thread_atexit([](void* /*unused*/) { delete std::exchange(object, nullptr); },
                             nullptr, &in_this_library);
  }
  return *object;
}

}  // namespace metaring

#endif  // METARING_KVNODE_BASE_PER_THREAD_H_
