# SPDX-License-Identifier: Apache-2.0
add_subdirectory(meta)
add_subdirectory(ops)
add_subdirectory(session)
add_subdirectory(locks)
add_subdirectory(path)
add_subdirectory(cache)
add_subdirectory(check)
add_subdirectory(mount)
