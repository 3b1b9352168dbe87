package app

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/runtime"
	"github.com/weirstream/weir/streams/internal/runtime/task"
	"github.com/weirstream/weir/streams/processor"
)

const (
	// engineFile, in the directory of a database, has the name of the engine that wrote it.
	engineFile = "weir-engine"
	// formerEngine is in the name of a task's directory, between the task and an engine
	// that is no longer in use, until its stores without a changelog have been copied.
	formerEngine = ".former-"
	// again is appended to such a name until it is free.
	again = "+"
)

// holdings adapts the state directory to the topology and the engine, and returns how
// far the state of each task is. It runs before any worker does. What cannot be read
// counts as none until a task opens it, and stays.
func (a *App) holdings(h *home, setup *runtime.Setup) (*runtime.Holdings, error) {
	holdings := runtime.NewHoldings()
	if h.engine.Name() == statestore.Memory().Name() { // it uses no directories
		return holdings, nil
	}
	if err := a.separateEngines(h); err != nil {
		return nil, h.explain(err)
	}
	names, err := h.directories()
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		of, engine, _ := strings.Cut(name, formerEngine)
		if id, ok := runtime.ParseTaskID(of); ok {
			if err := a.tidy(h, name, id, strings.TrimRight(engine, again), func(p task.Positions) { holdings.Note(id, p, setup) }); err != nil {
				return nil, h.explain(fmt.Errorf("state of task %s: %w", id, err))
			}
		}
	}
	return holdings, nil
}

// separateEngines leaves only databases of the configured engine where tasks open them.
func (a *App) separateEngines(h *home) error {
	names, err := h.directories()
	if err != nil {
		return err
	}
	for _, name := range names {
		dir := filepath.Join(h.dir, name)
		_, isTask := runtime.ParseTaskID(name)
		switch {
		case strings.HasPrefix(name, deleted):
			err = h.fs.RemoveAll(dir)
		case name == globalDir && (len(a.topology.Graph().Globals()) == 0 || h.otherEngine(dir) != ""):
			err = h.delete(name)
		case isTask && h.otherEngine(dir) != "":
			engine := h.otherEngine(dir)
			a.log.Warn("state was written by another engine, and is built again", slog.String("task", name), slog.String("engine", engine))
			former := name + formerEngine + engine
			for slices.Contains(names, former) { // it was kept at an earlier change
				former += again
			}
			err = h.fs.Rename(dir, filepath.Join(h.dir, former))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// tidy moves or deletes the stores of one directory that belong there no longer, and the
// directory with the last of them. former is its engine, if it is not the one of a task.
func (a *App) tidy(h *home, name string, id processor.TaskID, former string, note func(task.Positions)) error {
	log := a.log.With(slog.String("directory", name))
	engine, here := h.engine, id.Subtopology
	if former != "" {
		here = -1
		if former != h.engineName() {
			engine = builtinEngine(former)
		}
	}
	if engine == nil {
		log.Warn("a directory is of an engine that this program does not have: stores without a changelog start empty; " +
			"delete it once no rollback needs it")
		return nil
	}
	db, err := engine.Open(filepath.Join(h.dir, name))
	if err != nil {
		return a.unreadable(h, name, former != "", err)
	}
	t := task.Tidy{
		ApplicationID: a.config.ApplicationID, Topology: a.topology.Graph(), Now: time.Now(), Log: log,
		With: func(subtopology int, f func(statestore.DB) error) error {
			to, err := h.open(processor.TaskID{Subtopology: subtopology, Partition: id.Partition}.String())
			if err != nil {
				return err
			}
			return errors.Join(f(to), to.Close())
		},
	}
	left, unlogged, err := t.Run(db, here)
	if here >= 0 && unlogged > 0 {
		h.irreplaceable = append(h.irreplaceable, id)
	}
	if err == nil && here >= 0 {
		var p task.Positions
		p, err = task.ReadPositions(db)
		note(p)
	}
	switch err := errors.Join(err, db.Close()); {
	case errors.Is(err, statestore.ErrCorrupt):
		return a.unreadable(h, name, former != "", err)
	case err != nil || left > 0:
		return err
	}
	return h.delete(name)
}

// unreadable deals with a directory that cannot be read. That of a task is left to the
// task, which may never come here, unless the disk is at fault and a store may have to move.
func (a *App) unreadable(h *home, name string, former bool, err error) error {
	disk := (*diskError)(nil)
	switch {
	case a.unlogged() && errors.As(h.explain(err), &disk) && !errors.Is(err, fs.ErrNotExist):
		return disk
	case !former:
		a.log.Warn("cannot tell how far state is", slog.String("task", name), slog.Any("error", err))
		return nil
	case a.unlogged():
		return fmt.Errorf("%s may have a store without a changelog; App.CleanUp begins without its content: %w", name, err)
	}
	a.log.Warn("state of another engine cannot be read; delete it once no rollback needs it",
		slog.String("directory", name), slog.Any("error", err))
	return nil
}

// unlogged reports whether the topology has a persistent store without a changelog.
func (a *App) unlogged() bool {
	for i := range a.topology.Graph().Subtopologies {
		if !a.restorable(processor.TaskID{Subtopology: i}) {
			return true
		}
	}
	return false
}

func (h *home) directories() ([]string, error) {
	entries, err := h.fs.ReadDir(h.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("state directory: %w", err)
	}
	var names []string
	for _, e := range entries {
		if e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

// engineName returns the name of the engine in a form that can be part of a file name.
func (h *home) engineName() string {
	return strings.Map(func(r rune) rune {
		if r <= ' ' || strings.ContainsRune(`/\:*?"<>|`+again, r) {
			return '_'
		}
		return r
	}, h.engine.Name())
}

// otherEngine returns the engine that wrote a directory, or "" if that is the configured
// one or unknown. The two built-in engines are told by their files, because earlier
// releases write no engineFile. An engine of the user's may wrap one of them.
func (h *home) otherEngine(dir string) string {
	found := h.recordedEngine(dir)
	if entries, err := h.fs.ReadDir(dir); err == nil && builtinEngine(h.engineName()) != nil {
		has := func(prefix string) bool {
			return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return strings.HasPrefix(e.Name(), prefix) })
		}
		switch {
		case has("marker.manifest."):
			found = "pebble"
		case has("CURRENT"):
			found = "leveldb"
		}
	}
	if found == h.engineName() {
		return ""
	}
	return found
}

func (h *home) recordedEngine(dir string) string {
	f, err := h.fs.OpenFile(filepath.Join(dir, engineFile), os.O_RDONLY, 0)
	if err != nil {
		return ""
	}
	defer func() { _ = f.Close() }() // it was only read
	text, _ := io.ReadAll(io.NewSectionReader(f, 0, 200))
	name, complete := strings.CutSuffix(string(text), "\n")
	if !complete || name != filepath.Base(name) {
		return ""
	}
	return name
}

// recordEngine writes the engineFile of a directory, if the engine has made one.
func (h *home) recordEngine(dir string) error {
	if h.engine.Name() == statestore.Memory().Name() || h.recordedEngine(dir) == h.engineName() {
		return nil
	}
	f, err := h.fs.OpenFile(filepath.Join(dir, engineFile), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte(h.engineName()+"\n"), 0)
	return errors.Join(err, f.Close())
}
