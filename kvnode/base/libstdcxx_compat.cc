// SPDX-License-Identifier: Apache-2.0
//
// Symbols that GCC 16 emits references to, and that Debian 12's libstdc++.so.6 lacks. With them,
// the programs and libmetaring run on Debian's C++ runtime. packaging/toolchain.cmake links this
// file into each of them, and libmetaring.a contains it for programs built with an older compiler.
#include <cxxabi.h>

#include <exception>
#include <ios>
#include <string>

// Debian's cross compiler emits none of these references.
#if _GLIBCXX_RELEASE >= 16

template void std::string::_M_replace_cold(char*, size_type, const char*, size_type, size_type);

namespace metaring::libstdcxx_compat {

[[gnu::weak, gnu::visibility("hidden")]] void CallTerminate(void* exception) noexcept
    asm("__cxa_call_terminate");
[[gnu::weak, gnu::visibility("hidden")]] void RequireStreams() asm("_ZSt21ios_base_library_initv");

// Runs when an exception reaches a noexcept function. Catching it first lets the terminate handler
// report it.
void CallTerminate(void* exception) noexcept {
  if (exception != nullptr) abi::__cxa_begin_catch(exception);
  std::terminate();
}

// <iostream> refers to this symbol because it expects the runtime to construct std::cin and the
// other standard streams. Debian 12's runtime does that only for an ios_base::Init.
void RequireStreams() {}
[[gnu::init_priority(101)]] const std::ios_base::Init kStandardStreams;

}  // namespace metaring::libstdcxx_compat

#endif
