// Package rowdir moves data keys that lie in files of a folder, one in each: a [Folder] is the medium of a run over them, of its
// rollback, and of who compares them afterwards.
//
// Nothing outside the folder is read or written, and a file is replaced only while it still holds what was read.
package rowdir
