// SPDX-License-Identifier: Apache-2.0
//
// The files of a volume, by path. Any node serves these methods, on the same port and connection as
// kv.thrift. They work at any cluster version, once no node runs release 0.1.0.
//
// Target     `target.keyspace` is the volume. Reads need a read grant for it and updates a write
//            grant. File permissions are not checked. Reads are linearizable unless
//            `target.read_mode` is STALE. `target.checkpoint` can only be a snapshot's.
// Paths      They start at the root of the volume, with or without a slash. Symbolic links are
//            followed inside the volume. At most 4095 bytes (so 2048 levels), 255 bytes for a name
//            and 40 symbolic links. As in Linux, an empty path is ENOENT, and a path that ends in a
//            slash must be a directory.
// Errors     KvError, with `error_number` set to the errno of Linux.
// Versions   FileStat.version changes when the attributes, xattrs or content of the object change,
//            and when it is renamed. A directory's version does not cover its entries. Versions can
//            only be compared for equality. An update with `if_version` fails with STALE (ESTALE)
//            unless the object still has that version.
// Retries    An update with a `request_id` is applied at most once, however often it is sent and to
//            whichever nodes. A repeat of an update that was applied succeeds.
include "kv.thrift"

namespace cpp metaring.wire
namespace py metaring.wire.files
namespace perl Metaring

const i32 FILE_WRITE_BYTES_MAX = 524288
const i32 FILE_READ_BYTES_MAX = 1048576
const i32 FILE_LIST_ENTRIES_MAX = 1000
const i32 FILE_STAT_PATHS_MAX = 1000
const i32 FILE_STAT_PATH_BYTES_MAX = 262144  // of all paths of one file_stat_many

// An absent number is 0. Times are seconds since 1970 and nanoseconds after that second.
struct FileStat {
  1: optional i64 ino
  2: optional i32 mode             // file type and permission bits, as st_mode
  3: optional i32 nlink
  4: optional i64 uid
  5: optional i64 gid
  6: optional i64 rdev
  7: optional i64 size             // of a directory: its number of entries
  8: optional i64 bytes_allocated
  9: optional i64 atime_seconds
  10: optional i32 atime_nanos
  11: optional i64 mtime_seconds
  12: optional i32 mtime_nanos
  13: optional i64 ctime_seconds
  14: optional i32 ctime_nanos
  15: optional binary symlink_target
  16: optional i64 version         // greater than 0
  230: optional bool content_absent  // imported without content: reads fail with ENODATA
  231: optional bool has_quota       // a directory with a quota of its own
}

// --- reads ---------------------------------------------------------------------------------------

struct FileStatRequest {
  1: optional kv.Target target
  2: optional binary path          // absent, here and in every request: the root
  3: optional bool no_follow       // here and below: do not follow a final symbolic link
}
struct FileStatReply {
  1: optional FileStat stat
}

struct FileStatManyRequest {
  1: optional kv.Target target
  2: optional list<binary> paths
  3: optional bool no_follow
}
// Exactly one field is set.
struct FileStatResult {
  1: optional FileStat stat
  2: optional kv.KvError error
}
struct FileStatManyReply {
  1: optional list<FileStatResult> results  // in the order of the paths; not one snapshot
}

// One page of a directory, without "." and "..", in no particular order. An entry that exists
// during the whole listing is returned exactly once. A cursor survives a rename of the directory.
struct FileListRequest {
  1: optional kv.Target target
  2: optional binary path
  3: optional binary cursor        // from the previous page; absent: the first page
  4: optional i32 limit            // 1 to FILE_LIST_ENTRIES_MAX; absent: the maximum
  5: optional bool attributes      // fill in FileEntry.stat
}
struct FileEntry {
  1: optional binary name
  2: optional i64 ino
  3: optional i32 type             // the S_IFMT bits of its mode
  4: optional FileStat stat        // absent if not requested, or if the entry was just removed
}
struct FileListReply {
  1: optional list<FileEntry> entries
  2: optional binary cursor        // absent: this is the last page
}

struct FileReadRequest {
  1: optional kv.Target target
  2: optional binary path
  3: optional i64 offset           // absent: 0
  4: optional i32 length           // 0 to FILE_READ_BYTES_MAX; absent: the maximum
  5: optional bool find_data       // asks for `data_offset` instead of `data`
}
struct FileReadReply {
  1: optional binary data          // shorter than `length` only at the end of the file
  // The version that `data` was read from. Absent if the file kept changing during the read.
  2: optional FileStat stat
  // With `find_data`: the first offset from `offset` on that is in no hole, or the file's size.
  // Release 0.2.0 ignores `find_data`.
  3: optional i64 data_offset
}

struct FileReadlinkRequest {
  1: optional kv.Target target
  2: optional binary path
}
struct FileReadlinkReply {
  1: optional binary symlink_target
}

struct FileGetXattrRequest {
  1: optional kv.Target target
  2: optional binary path
  3: optional bool no_follow
  4: optional binary name          // with its namespace, such as "user.colour"
}
struct FileGetXattrReply {
  1: optional binary value
}

struct FileListXattrRequest {
  1: optional kv.Target target
  2: optional binary path
  3: optional bool no_follow
}
struct FileListXattrReply {
  1: optional list<binary> names
}

// --- search --------------------------------------------------------------------------------------

// file_find and file_du walk a tree in pages, and need cluster version 2. Repeat the request with
// the cursor of each reply until a reply has none. A page may be empty. The cursor holds the whole
// state of the walk, so any node can continue it, and a walk that you abandon needs no cleanup.
// An object that keeps its path during the walk is visited exactly once. Symbolic links are not
// followed, except in `path` before a slash. Paths in replies begin with `path` as it was given.
const i32 FILE_SEARCH_RESULTS_MAX = 4096

struct FileTime {
  1: optional i64 seconds
  2: optional i32 nanos            // 0 to 999,999,999
}
struct FileXattrTest {
  1: optional binary name
  2: optional binary value         // absent: any value
}
// An object matches if it passes all tests. The texts are the arguments of GNU find. Each list has
// at most 16 elements.
struct FileFilter {
  1: optional list<binary> names   // -name, as in a UTF-8 locale: "*.txt"
  2: optional list<string> types   // -type: "f", "d,l"
  3: optional list<string> sizes   // -size: "+10M"
  4: optional list<string> mtimes  // -mtime: "-7"; counted from the time of the first request
  5: optional i64 uid
  6: optional list<FileXattrTest> xattrs
  // The rest needs cluster version 3. Older nodes ignore it, so check `filter_version` in replies.
  7: optional list<binary> inames  // -iname
  8: optional list<binary> paths   // -path: matches FileMatch.path
  9: optional list<string> mmins   // -mmin
  10: optional list<string> perms  // -perm: "644", "-u+w", "/111"
  11: optional FileTime newer      // the mtime is later than this
  12: optional i64 gid
  13: optional bool empty          // -empty
  14: optional i64 min_depth       // -mindepth
  15: optional i64 max_depth       // -maxdepth
}

struct FileFindRequest {
  1: optional kv.Target target
  2: optional binary path
  3: optional binary cursor        // from the previous page; absent: the first page
  4: optional i32 limit            // 1 to FILE_SEARCH_RESULTS_MAX; absent: the maximum
  5: optional FileFilter filter    // absent: everything matches
  6: optional bool attributes      // fill in FileMatch.stat
}
struct FileMatch {
  1: optional binary path
  2: optional FileStat stat
}
struct FileFindReply {
  1: optional list<FileMatch> matches  // a directory comes before its contents
  2: optional binary cursor        // absent: this is the last page
  3: optional i32 filter_version   // the cluster version whose tests the node knows; absent: 2
}

// Adds up FileStat.size for each directory. Files with several hard links are left out of the sums
// and listed in `links`, because no cursor could remember them all. The total of the tree is the
// `bytes` of the last directory plus the `size` of each distinct `ino` in `links`.
struct FileDuRequest {
  1: optional kv.Target target
  2: optional binary path
  3: optional binary cursor
  4: optional i32 limit            // of directories and links together
  5: optional i32 max_depth        // report directories down to this level; 0: only `path`
}
struct FileDirectoryUsage {
  1: optional binary path
  2: optional i64 ino
  3: optional i64 parent           // absent for the request's path
  4: optional i64 bytes            // of the directory and everything below it
}
struct FileLinkUsage {
  1: optional i64 directory        // the nearest reported directory above this name
  2: optional i64 ino
  3: optional i64 size
  4: optional i32 nlink
}
struct FileDuReply {
  1: optional list<FileDirectoryUsage> directories  // each comes after those below it
  2: optional list<FileLinkUsage> links  // never on a later page than their directory
  3: optional binary cursor
}

// file_scan is one step of a walk. The node that serves file_find or file_du sends it to the leader
// of the directories. Programs have no use for it. fusefs/search/scan.h explains the fields.
struct FileScanRange {
  1: optional i64 directory
  2: optional i64 after_hash
  3: optional binary after_name
  4: optional binary own_name
  5: optional bool skips_entries
}
struct FileScanRequest {
  1: optional kv.Target target
  2: optional list<FileScanRange> ranges
  3: optional FileFilter filter
  4: optional i64 now_nanos
  5: optional i32 output
  6: optional i32 items_max
  7: optional i32 subdirectories_max
}
struct FileScanItem {
  1: optional i32 kind
  2: optional i64 hash
  3: optional binary name
  4: optional i64 ino
  5: optional i64 bytes
  6: optional FileStat stat
}
struct FileScanResult {
  1: optional list<FileScanItem> items
}
struct FileScanReply {
  1: optional list<FileScanResult> results
}

// --- updates -------------------------------------------------------------------------------------

struct FileUpdateReply {
  // The object as this update left it. Absent after file_remove, if the object has already been
  // changed again, and in the reply to a repeated request.
  1: optional FileStat stat
}

// The owner of a new object. Absent fields are 0 (root).
struct FileOwner {
  1: optional i64 uid
  2: optional i64 gid
}

// For file_mkdir and file_create. EXISTS if the name is taken.
struct FileCreateRequest {
  1: optional kv.Target target
  2: optional binary path
  3: optional kv.RequestId request_id
  4: optional i32 mode             // permission bits; absent: 0755 for a directory, else 0644
  5: optional FileOwner owner
  6: optional i32 umask            // cleared from `mode` unless the directory has a default ACL
}

struct FileSymlinkRequest {
  1: optional kv.Target target
  2: optional binary path          // of the new link
  3: optional kv.RequestId request_id
  4: optional binary symlink_target
  5: optional FileOwner owner
}

// Writes to an existing file, atomically. At most one of `offset`, `append` and `replace`.
struct FileWriteRequest {
  1: optional kv.Target target
  2: optional binary path
  3: optional kv.RequestId request_id
  4: optional i64 if_version
  5: optional binary data          // at most FILE_WRITE_BYTES_MAX
  6: optional i64 offset           // absent: 0
  7: optional bool append          // at the end of the file
  8: optional bool replace         // `data` becomes the whole content
}

// Changes the attributes that are present. Cutting more than 3072 blocks off a file takes several
// steps, unless the new size is 0.
struct FileSetattrRequest {
  1: optional kv.Target target
  2: optional binary path
  3: optional kv.RequestId request_id
  4: optional i64 if_version
  5: optional bool no_follow
  6: optional i32 mode             // permission bits
  7: optional i64 uid
  8: optional i64 gid
  9: optional i64 size
  10: optional FileTime atime
  11: optional FileTime mtime
}

struct FileSetXattrRequest {
  1: optional kv.Target target
  2: optional binary path
  3: optional kv.RequestId request_id
  4: optional i64 if_version
  5: optional bool no_follow
  6: optional binary name
  7: optional binary value         // at most 64 KiB
  8: optional bool create          // EXISTS if the xattr is there
  9: optional bool replace         // NO_XATTR if it is not
}

struct FileRemoveXattrRequest {
  1: optional kv.Target target
  2: optional binary path
  3: optional kv.RequestId request_id
  4: optional i64 if_version
  5: optional bool no_follow
  6: optional binary name
}

// Creates a hard link. A final symbolic link in `path` is not followed.
struct FileLinkRequest {
  1: optional kv.Target target
  2: optional binary path
  3: optional kv.RequestId request_id
  4: optional i64 if_version
  5: optional binary new_path
}

struct FileRenameRequest {
  1: optional kv.Target target
  2: optional binary path
  3: optional kv.RequestId request_id
  4: optional i64 if_version       // of the object at `path`
  5: optional binary new_path
  6: optional bool no_replace      // EXISTS if `new_path` is taken
}

// Removes a file, a symbolic link or an empty directory.
struct FileRemoveRequest {
  1: optional kv.Target target
  2: optional binary path
  3: optional kv.RequestId request_id
  4: optional i64 if_version
  5: optional bool directory       // true: as rmdir(2); false: as unlink(2); absent: either
}

// --- import --------------------------------------------------------------------------------------

const i32 FILE_IMPORT_ENTRIES_MAX = 1000
const i32 FILE_IMPORT_DATA_BYTES_MAX = 262144  // of one entry
const i32 FILE_IMPORT_BYTES_MAX = 4194304      // paths, xattrs and data of one request

// Where the content of a regular file comes from.
enum FileImportContent {
  COMPARE = 0  // none is sent: the outcome is NEEDS_CONTENT unless size and mtime already match
  DATA = 1     // `data` is the whole content
  OMIT = 2     // the file gets its size but no content; only in a catalog volume
  // A larger file takes three steps. STAGE creates an empty staging file, file_write fills it, and
  // PUBLISH gives it the entry's name and attributes. DISCARD removes it instead.
  STAGE = 3
  PUBLISH = 4
  DISCARD = 5
}
struct FileXattr {
  1: optional binary name
  2: optional binary value
}
struct FileImportEntry {
  // Relative to the request's path, without "." or "..". Symbolic links are not followed. Empty:
  // that directory itself. The parent must exist or be an earlier entry.
  1: optional binary path
  // Mode, uid, gid, rdev, size, atime, mtime and symlink_target are stored as given. nlink is the
  // number of names in the source: a file with more names in the volume is split from them.
  2: optional FileStat stat
  3: optional list<FileXattr> xattrs
  4: optional FileImportContent content
  5: optional binary data
  6: optional binary link_to       // a hard link to that relative path; `stat` is not stored
  7: optional i64 staged_ino       // for PUBLISH and DISCARD: the `ino` that STAGE returned
}
// Creates or updates many objects in few transactions. A request is not atomic, but each entry is,
// and repeating a request is harmless. Directories keep the times that their own entries give.
struct FileImportRequest {
  1: optional kv.Target target
  2: optional binary path          // an existing directory
  3: optional list<FileImportEntry> entries
  // In place of `entries`, for a dry run: nothing changes, and each result says what would. Nodes
  // of release 0.2.0 return no results for it.
  4: optional list<FileImportEntry> previewed
}
enum FileImportOutcome {
  FAILED = 0
  CREATED = 1
  UPDATED = 2
  UNCHANGED = 3
  NEEDS_CONTENT = 4
}
struct FileImportResult {
  1: optional FileImportOutcome outcome
  2: optional kv.KvError error     // why it FAILED; with another outcome, why an xattr was left out
  3: optional i64 ino
  4: optional binary staging_path  // after STAGE; relative to the request's path
}
struct FileImportReply {
  1: optional list<FileImportResult> results  // in the order of the entries
}

// --- watching ------------------------------------------------------------------------------------

const i32 FILE_WATCH_EVENTS_MAX = 1000
const i32 FILE_WATCH_WAIT_MS_MAX = 30000

// A long poll for changes below a directory. It needs cluster version 2. The first request has no
// cursor and returns at once with the cursor of the present. TRIMMED: the cursor is too old.
struct FileWatchRequest {
  1: optional kv.Target target
  2: optional binary path
  3: optional string cursor        // of an earlier reply or event
  4: optional i32 wait_ms          // for the first event; absent: do not wait
  5: optional i32 limit            // 1 to FILE_WATCH_EVENTS_MAX; absent: the maximum
}
enum FileEventType {
  CREATE = 1
  CHANGE = 2
  RENAME = 3
  REMOVE = 4
}
// `ino`, `parent` and `name` are those at the time of the event. The paths use the location of the
// parent at the time of the reply, or its last location if it has been removed.
struct FileEvent {
  1: optional FileEventType type
  2: optional i64 ino
  3: optional i32 file_type        // the S_IFMT bits of its mode
  4: optional i64 parent           // absent with `name` and `path` if a hard link was not found
  5: optional binary name
  6: optional binary path
  7: optional i64 old_parent       // these three only for RENAME
  8: optional binary old_name
  9: optional binary old_path
  10: optional list<string> changed  // for CHANGE: "content", "mode", "owner", "mtime", "xattrs"
  11: optional string cursor       // resumes after this event
}
struct FileWatchReply {
  1: optional list<FileEvent> events  // may be empty before `wait_ms` has passed
  2: optional string cursor        // for the next request
}

service Files extends kv.Kv {
  FileStatReply file_stat(1: FileStatRequest request) throws (1: kv.KvError error)
  FileStatManyReply file_stat_many(1: FileStatManyRequest request) throws (1: kv.KvError error)
  FileListReply file_list(1: FileListRequest request) throws (1: kv.KvError error)
  FileReadReply file_read(1: FileReadRequest request) throws (1: kv.KvError error)
  FileReadlinkReply file_readlink(1: FileReadlinkRequest request) throws (1: kv.KvError error)
  FileGetXattrReply file_get_xattr(1: FileGetXattrRequest request) throws (1: kv.KvError error)
  FileListXattrReply file_list_xattr(1: FileListXattrRequest request) throws (1: kv.KvError error)
  FileFindReply file_find(1: FileFindRequest request) throws (1: kv.KvError error)
  FileDuReply file_du(1: FileDuRequest request) throws (1: kv.KvError error)
  FileScanReply file_scan(1: FileScanRequest request) throws (1: kv.KvError error)

  FileImportReply file_import(1: FileImportRequest request) throws (1: kv.KvError error)
  FileWatchReply file_watch(1: FileWatchRequest request) throws (1: kv.KvError error)

  FileUpdateReply file_mkdir(1: FileCreateRequest request) throws (1: kv.KvError error)
  FileUpdateReply file_create(1: FileCreateRequest request) throws (1: kv.KvError error)
  FileUpdateReply file_symlink(1: FileSymlinkRequest request) throws (1: kv.KvError error)
  FileUpdateReply file_write(1: FileWriteRequest request) throws (1: kv.KvError error)
  FileUpdateReply file_setattr(1: FileSetattrRequest request) throws (1: kv.KvError error)
  FileUpdateReply file_set_xattr(1: FileSetXattrRequest request) throws (1: kv.KvError error)
  FileUpdateReply file_remove_xattr(1: FileRemoveXattrRequest request) throws (1: kv.KvError error)
  FileUpdateReply file_link(1: FileLinkRequest request) throws (1: kv.KvError error)
  FileUpdateReply file_rename(1: FileRenameRequest request) throws (1: kv.KvError error)
  FileUpdateReply file_remove(1: FileRemoveRequest request) throws (1: kv.KvError error)
}
