// SPDX-License-Identifier: Apache-2.0
//
// The records that a filesystem stores as values: Thrift structs in the compact protocol. Which key
// holds which record is in fusefs/meta/keys.h; version and checksum of a value are the key-value
// layer's.
//
// The rule of evolution (README.md beside this file): a field's id and type never change and an id
// is never used again; every field is optional; a field that has its default is not written, so
// that an empty file's entry stays small; a reader skips fields that it does not know. A change
// that an older reader must not skip gets a feature bit in VolumeRecord.
//
// Times are seconds since 1970-01-01T00:00:00Z (negative: before) and nanoseconds 0 to 999,999,999
// forward of them. Ids of users and groups are unsigned 32-bit numbers in an i32. Sizes are bytes.
namespace cpp metaring.records
namespace py metaring.wire.records

// An inode that is not a directory.
struct InodeRecord {
  1: optional i64 ino
  2: optional i32 mode            // type and permission bits, as st_mode
  3: optional i32 uid             // default 0
  4: optional i32 gid             // default 0
  5: optional i32 nlink           // default 1
  6: optional i64 rdev            // devices; default 0
  7: optional i64 size            // bytes; default 0
  8: optional i64 bytes_allocated // bytes of stored content; default 0
  9: optional i64 ctime_seconds   // default 0
  10: optional i32 ctime_nanos    // default 0
  11: optional i64 mtime_seconds  // default: mtime is ctime
  12: optional i32 mtime_nanos    // default 0; only with mtime_seconds
  13: optional i64 atime_seconds  // default: atime is mtime
  14: optional i32 atime_nanos    // default 0; only with atime_seconds
  15: optional i64 generation     // of the content; default 0
  16: optional bool in_blocks     // default false: content is one value beside the record
  17: optional i64 preallocated_blocks_end // default 0: no block lies past the end of the file
  18: optional binary symlink_target
  19: optional map<string, binary> xattrs  // the small ones, by full name
  20: optional bool has_large_xattrs       // default false
  230: optional bool content_absent        // default false; only in a catalog volume
  // With `in_blocks`: all bytes from this offset on are zeros. Default: `size`, which is always
  // true, so an older writer may drop it.
  231: optional i64 data_end
  // The directories whose quotas count the inode, by ascending ino. Default: none. An older writer
  // drops it, and `fusefs check --repair` restores it.
  232: optional list<i64> quotas
  233: optional bool uncharged  // an orphan that its quotas no longer count; default false
}

// A name in a directory: with the inode in it, or with a reference to a directory or to an inode
// that has a key of its own.
struct EntryRecord {
  1: optional InodeRecord inode
  2: optional i64 ref_ino   // only without `inode`
  3: optional i32 ref_type  // S_IFMT bits over 4096: 4 is a directory
}

// A directory's header. The times of its last entry change and access, and its counts, are
// commutative keys beside it; what is here was set explicitly, and counts until such a key is later
// than *_set_at.
struct DirectoryRecord {
  1: optional i64 parent          // ino; the root's is its own
  2: optional binary name         // in the parent
  3: optional i32 mode            // type and permission bits, as st_mode
  4: optional i32 uid             // default 0
  5: optional i32 gid             // default 0
  6: optional i64 ctime_seconds   // of the last change of the header; default 0
  7: optional i32 ctime_nanos     // default 0
  8: optional i64 mtime_seconds   // default: as ctime
  9: optional i32 mtime_nanos     // default 0; only with mtime_seconds
  10: optional i64 mtime_set_at   // nanoseconds since 1970; default: before any entry change
  11: optional i64 atime_seconds  // default: as mtime
  12: optional i32 atime_nanos    // default 0; only with atime_seconds
  13: optional i64 atime_set_at   // nanoseconds since 1970; default: before any access
  14: optional map<string, binary> xattrs  // the small ones, by full name
  15: optional bool has_large_xattrs       // default false
  232: optional list<i64> quotas           // as in InodeRecord; includes its own, if it has one
}

// The quota of a directory.
struct QuotaRecord {
  1: optional i64 bytes_max    // default 0: no limit
  2: optional i64 inodes_max   // default 0: no limit
  3: optional bool incomplete  // it is being set or removed; default false
}

// What was fixed when the keyspace was formatted, and its limits.
struct VolumeRecord {
  1: optional string id            // random, 32 hexadecimal digits
  2: optional i64 hash_seed        // of the hash in entry keys (unsigned)
  3: optional i32 block_bytes
  4: optional i32 small_bytes_max
  5: optional i64 bytes_max        // of content; default 0: no bound
  6: optional i64 inodes_max       // default 0: no bound
  7: optional i64 created_seconds
  8: optional i32 created_nanos    // default 0
  // Bits of features that were used in this volume. Not known by a reader: `compat` is of no
  // consequence, `ro_compat` allows only reading, `incompat` forbids to open.
  9: optional i64 features_compat     // default 0
  10: optional i64 features_ro_compat // default 0; bit 0: who changes it is in its WritersRecord
  11: optional i64 features_incompat  // default 0; bit 0: a catalog volume
}

// What a file leaves beside the entries of a directory that it was in, while others may have it
// open: itself, when it has lost its last name, or where it went.
struct LeftoverRecord {
  1: optional InodeRecord inode  // an orphan
  2: optional i64 ino            // only without `inode`, as the next two
  3: optional i64 parent         // ino of the directory that it went to
  4: optional binary name        // in it
  5: optional i64 epoch          // of the session that left it there (unsigned)
  160: optional bool was_open    // the orphan was open when it lost its name, or has changed since
}

// A mount of a volume that others may have mounted too.
struct SessionRecord {
  1: optional string host        // where it runs
  2: optional binary mountpoint
  3: optional i64 since_seconds
  4: optional i32 since_nanos    // default 0
  5: optional i64 lease_ms       // unchanged for so long, the record may be removed by others
  6: optional i64 renewals       // grows with each
  160: optional i64 lease_session  // its session on the nodes (unsigned); default 0: none
  162: optional i64 expired_ns     // when it expired, by the wall clock; default 0: it has not
  163: optional i64 daemon         // random (unsigned); default 0: the record goes when it expires
  164: optional bool knows_quotas  // it applies directory quotas; default false
}

// One of those who may change a volume now.
struct WriterRecord {
  1: optional i64 id     // random; default 0: all who are not named
  2: optional i64 doubt  // the number of a doubt that it is still there; default 0: none
}

// Who may change a volume that several may change; missing: nobody. How it is used:
// fusefs/session/README.md.
struct WritersRecord {
  1: optional list<WriterRecord> writers
  2: optional i32 delegation  // default 0: nobody's; 1: the only writer's; 2: it is being ended
  3: optional i64 last_doubt  // default 0
}

// One advisory lock, or a request that waits for one.
struct LockRecord {
  1: optional i64 session     // the mount (unsigned)
  2: optional i64 owner       // a process or open file description there (unsigned)
  3: optional bool is_flock   // default false: an fcntl lock
  4: optional bool exclusive  // default false: shared
  5: optional i64 first_byte  // default 0
  6: optional i64 last_byte   // inclusive; default: no end
  7: optional i32 pid         // default 0: unknown
  8: optional i64 ticket      // identifies a waiting request (unsigned); default 0: it is held
}

// The advisory locks of one file; missing: none. How it is used: fusefs/locks/README.md.
struct LocksRecord {
  1: optional list<LockRecord> locks  // waiting requests in the order of their arrival
  2: optional i64 keyspace            // id; in any other keyspace the record counts as empty
  3: optional i64 parent              // the file at its last lock; default: unknown
  4: optional binary name
}
