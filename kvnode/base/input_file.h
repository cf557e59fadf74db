// SPDX-License-Identifier: Apache-2.0
//
// Reads files that users name. Such a path can lead to anything: a huge file, a directory,
// /dev/zero, or a FIFO that nobody writes to. Each of these ends in an error that names the file,
// in bounded time and memory. Pipes that have a writer, such as `<(command)`, work.
#ifndef METARING_KVNODE_BASE_INPUT_FILE_H_
#define METARING_KVNODE_BASE_INPUT_FILE_H_

#include <chrono>
#include <cstddef>
#include <cstdio>
#include <memory>
#include <string>

#include "kvnode/base/result.h"

namespace metaring {

// How long ReadTextFile and ReadFileTail wait for a FIFO to get a writer.
inline constexpr std::chrono::seconds kFifoWriterWaitMax{3};
// How long ReadTextFile and ReadFileTail wait for the end of a pipe.
inline constexpr std::chrono::seconds kPipeReadMax{60};

struct CloseInputFile {
  void operator()(std::FILE* file) const { (void)std::fclose(file); }
};
using InputFile = std::unique_ptr<std::FILE, CloseInputFile>;

// Opens a stream of data, such as a backup or a value, for blocking reads. Like cat(1) it waits for
// the writer of a FIFO, however long. The errors of ErrnoError, also for a directory.
Result<InputFile> OpenInputFile(const std::string& path);

// The content of a configuration file, a node list or a PEM file, without a UTF-8 byte order mark.
// kNotFound if it cannot be read; kInvalidArgument if it is larger than `bytes_max`, is UTF-16, or
// is a pipe that does not end in time. Every message begins with "PATH: ".
Result<std::string> ReadTextFile(const std::string& path, size_t bytes_max);

// The last `bytes_max` bytes of a log. A pipe or device has no end to seek to: kInvalidArgument if
// it delivers more.
Result<std::string> ReadFileTail(const std::string& path, size_t bytes_max);

}  // namespace metaring

#endif  // METARING_KVNODE_BASE_INPUT_FILE_H_
