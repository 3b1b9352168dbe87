// Package logfile sends the lines of log files to a topic, each line once, while the files are written and rotated.
//
//	s, err := logfile.New(logfile.Config{Paths: []string{"/var/log/app/*.log"}})
//	...
//	err = s.Run(ctx, logfile.Target{Brokers: brokers, Topic: "logs"})
//
// The positions in the files are committed in one transaction with the records. A consumer that reads committed records therefore gets
// each line once, whenever the program is killed. Messages say that a line "counts" when it has become a record.
//
// Files must be UTF-8, and may be gzipped. Blank lines are skipped. A line is invalid if it has more than 1 MiB, or if brokers would reject
// its record: the key and value have more than 990,000 bytes, or the time is before 1970 or more than 55 minutes ahead of the clock.
//
// # Following files
//
// A shipper reads each file from its start, and then looks for new lines and new files five times a second. Files that were rotated before
// the first run are read only if a path of that run names them, as "app.log*" does, or through [Config.Backfill].
//
//   - A log that is renamed is still read, beside the new one. One that is deleted, or gets an unrelated name, is read until it has been
//     idle for a minute.
//   - If a log is copied and truncated (copytruncate), or gzipped, the copy continues it. No line counts twice, also if a pattern matches
//     both. In a gzip file that grows, each member counts when it is complete.
//   - After a stop, the files that were rotated in the meantime are read: app.log.1, app.log.2.gz, app.log-20260301, app-2026-03-01.log.
//   - A log that got another name during a stop is found by its text. A file that is named like it, such as app_0302.log after
//     app_0301.log, is read and reported as an "extra file" if its times lie between the log's last and the current file's first. Any other
//     file that may lie in between is a "possible gap".
//   - If a symbolic link has moved on during a stop, as with cronolog, the files in between are read if their paths differ from its targets
//     only in numbers. Otherwise there is a "possible gap".
//   - A log that was truncated or deleted during a stop and has no copy, or was compressed with anything but gzip, is a "possible gap".
//   - A log that is trimmed or edited, as with tail or sed -i, is read from after the last counted lines, with a report of the "skipped
//     lines". If those lines are gone or changed, older ones count again, as a "possible double count".
//   - A copy whose name extends the log's, such as app.log.save, is not read until it has other lines. Another copy, or an excerpt, counts,
//     as a "possible double count".
//   - A last line without a newline waits for it, unless its record is [Record.Complete]. After a minute without a change to the file
//     it counts as it is, and any later text on it is a line of its own.
//
// These reports go to [Config.OnWarning], and stay in the [Status], also after a restart.
//
// Several files are merged by the times of their records, so a line is no further out of order than in its own file, and an idle file holds
// nothing back. Without times, the file that was changed first is read first; with [Config.Once], the order of such files is unspecified.
//
// Some lines cannot be recovered, so prefer rotation by renaming, with logrotate's delaycompress:
//
//   - copytruncate loses what is written between the copy and the truncation, unless a poll falls in between.
//   - The two parts of a line that a rotation splits between files are parsed separately.
//   - A file that was empty at a stop, and was then written and truncated, leaves no trace of a gap. Nor does a link that was first created
//     during a stop, and has moved on.
//
// # How a log is recognized
//
// A log is recognized by its first KiB and by the KiB before its position, so names, inodes and first lines may repeat. A file with a rotated
// name that has only the start of another log of that name is taken for its copy, with a warning if both still exist after a minute.
// A file is never the copy of one with another date in its name.
//
// Health checks put equal lines into different logs, so lines are skipped only in a file that has taken another log's place:
//
//   - If the old text is gone, the file must have at least two of the last 32 counted lines, each unique among those 32. It needs eight if
//     it starts at the old log's last time, or if the records have no times.
//   - If the old log is kept as a backup, as by sed -i.bak, the file needs eight, and every line before them must be in the backup. This
//     requires times. After a rotation, all lines of the new file count.
//   - A re-created log with the same start is taken for the old one if it repeats all of it, or at least 64 lines that reach into the
//     last 32. Those lines are skipped even if they are new.
package logfile
