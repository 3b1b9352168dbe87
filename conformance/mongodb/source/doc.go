// Package source tests the MongoDB source against mongod: its snapshot, lost history, large events, logins and the doctor.
// The tests are skipped unless $MONGOBIN is the directory of MongoDB's programs.
package source
