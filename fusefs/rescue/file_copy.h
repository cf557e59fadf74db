// SPDX-License-Identifier: Apache-2.0
//
// Copies and compares the content and attributes of open files, for a recovery.
#ifndef METARING_FUSEFS_RESCUE_FILE_COPY_H_
#define METARING_FUSEFS_RESCUE_FILE_COPY_H_

#include <cstdint>

#include "fusefs/rescue/manifest.h"
#include "fusefs/rescue/rescue_directory.h"

namespace metaring::fusefs::rescue {

// `is_sparse`: the target reads as zeros there, so zeros need not be written.
Status CopyBytes(const Descriptor& from, Piece piece, const Descriptor& to, int64_t offset,
                 bool is_sparse);
// Returns whether all were set. Privileges are kept only together with the owner.
bool SetAttributes(const Descriptor& file, const Inode& inode);
// Does not extend the file.
Status ZeroBytes(const Descriptor& file, vfs::ByteSpan span);
// Opens a file that this recovery has created, whatever mode it was given.
Result<Descriptor> Reopen(const Descriptor& parent, const char* name);
// Returns whether all were copied.
bool CopyXattrs(const Descriptor& from, const Descriptor& to);
Status CopyWholeFile(const Descriptor& from, const Descriptor& to);
// A part that cannot be read counts as different.
bool AreEqual(const Descriptor& one, Piece piece, const Descriptor& other, int64_t offset);

}  // namespace metaring::fusefs::rescue

#endif  // METARING_FUSEFS_RESCUE_FILE_COPY_H_
