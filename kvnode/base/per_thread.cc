// SPDX-License-Identifier: Apache-2.0
#include "kvnode/base/per_thread.h"

#include <dlfcn.h>
#include <link.h>

namespace metaring {
namespace {

// A thread can exit after dlclose, and then runs the keys' destructors. So the shared object that
// contains this code stays loaded: libmetaring.so, or a plugin that was linked with libmetaring.a.
// This runs at load time, because only the loading thread can take the loader's lock safely.
[[gnu::constructor]] void StayLoaded() {
  Dl_info symbol{};
  void* found = nullptr;
  if (::dladdr1(reinterpret_cast<void*>(&StayLoaded), &symbol, &found, RTLD_DL_LINKMAP) == 0)
    return;
  const char* const file = static_cast<const link_map*>(found)->l_name;
  const bool is_main_program = file[0] == '\0';
  if (!is_main_program) ::dlopen(file, RTLD_LAZY | RTLD_NOLOAD | RTLD_NODELETE);
}

}  // namespace

pthread_key_t CreateThreadKey(void (*destroy)(void*)) {
  pthread_key_t key{};
  CHECK(::pthread_key_create(&key, destroy) == 0);
  return key;
}

}  // namespace metaring
