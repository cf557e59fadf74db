// SPDX-License-Identifier: Apache-2.0
//
// A thread-local object that can also be used while its thread or the process exits.
//
// Programs call libmetaring from atexit handlers, and from the destructors of their own static and
// thread-local objects. A plain thread_local with a destructor may be destroyed by then. Its first
// use also takes the loader's lock, so an I/O thread would hang while a plugin's constructor waits
// for it. A pthread key has neither problem.
#ifndef METARING_KVNODE_BASE_PER_THREAD_H_
#define METARING_KVNODE_BASE_PER_THREAD_H_

#include <pthread.h>

#include <utility>

#include "kvnode/base/check.h"

namespace metaring {

// The key is never deleted, and the code of `destroy` is never unloaded.
pthread_key_t CreateThreadKey(void (*destroy)(void*));

// The calling thread's one T. It is destroyed when the thread exits, but not when the process does.
// A call from another key's destructor may get a new one.
template <typename T>
T& PerThread() {
  static thread_local T* object = nullptr;
  if (object == nullptr) [[unlikely]] {
    static const pthread_key_t kKey =
        CreateThreadKey([](void* /*object*/) { delete std::exchange(object, nullptr); });
    object = new T();
    CHECK(::pthread_setspecific(kKey, object) == 0);
  }
  return *object;
}

}  // namespace metaring

#endif  // METARING_KVNODE_BASE_PER_THREAD_H_
