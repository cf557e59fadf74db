// SPDX-License-Identifier: Apache-2.0
//
// Did an attribute change come through a descriptor?
//
// A change by path (chmod, chown, utimensat) must be on disk when it returns; one through a
// descriptor that is open for writing (fchmod, fchown, futimens) may travel with the file's
// content. For tar or rsync that is the difference between two log writes a file and five. FUSE
// does not tell the two apart: SETATTR names the open file only for ftruncate. But the request
// names the calling thread, which is blocked in the system call until we answer, and
// /proc/TID/syscall says which call that is.
//
// What cannot be read (another user's process, a kernel without the file, a 32-bit or io_uring
// caller) counts as by path, which is always right and only slower.
#ifndef METARING_FUSEFS_MOUNT_KERNEL_CALLING_SYSCALL_H_
#define METARING_FUSEFS_MOUNT_KERNEL_CALLING_SYSCALL_H_

#include <sys/types.h>

#include <optional>
#include <string>
#include <string_view>

namespace metaring::fusefs::mount {

// `line` as /proc/TID/syscall has it: the call's number in decimal, six arguments in hex, stack
// pointer and program counter; "running" or "-1 ..." when the thread is not in a call.
bool NamesDescriptorChange(std::string_view line);

// Whether the line is that of rename(2) or one of its variants.
bool NamesRename(std::string_view line);
bool NamesSeek(std::string_view line);
// Whether it is that of ftruncate(2), or of a call that can write to a file but not truncate it.
// Both are false for a worker of io_uring, whose line shows a call of the thread that started it.
bool NamesTruncation(std::string_view line);
bool NamesWriting(std::string_view line);
// Nothing unless it can be a descriptor.
std::optional<int> FirstArgumentOf(std::string_view line);
// The count of a write(2) or pwrite(2); nothing for other calls.
std::optional<size_t> WriteBytesOf(std::string_view line);
// The total length of a writev(2), from the memory of thread `tid`, whose line it is. Nothing for
// other calls. The largest size if that memory cannot be read in time: the call may then have any.
std::optional<size_t> WritevBytesOf(std::string_view line, pid_t tid);

// The line of thread `tid`; empty if it cannot be read.
std::string SyscallLineOf(pid_t tid);
// The same for a thread that has sent a synchronous request. It blocks as soon as it gets a
// processor, and this waits about two seconds for that.
std::string AwaitSyscallLineOf(pid_t tid);

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_KERNEL_CALLING_SYSCALL_H_
