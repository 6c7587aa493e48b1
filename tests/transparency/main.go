// Checks an archive and proofs with Go's own implementation of signed notes and of RFC 6962 trees.
//
//	transparency KEY.pub ARCHIVE [PROOF ...]
package main

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func openCheckpoint(signed []byte, keys note.Verifiers) tlog.Tree {
	lines := strings.Split(must(note.Open(signed, keys)).Text, "\n")
	return tlog.Tree{N: must(strconv.ParseInt(lines[1], 10, 64)), Hash: must(tlog.ParseHash(lines[2]))}
}

func main() {
	var verifiers []note.Verifier
	for _, line := range strings.Fields(string(must(os.ReadFile(os.Args[1])))) {
		verifiers = append(verifiers, must(note.NewVerifier(line)))
	}
	keys := note.VerifierList(verifiers...)

	var stored []tlog.Hash
	hashes := tlog.HashReaderFunc(func(indexes []int64) (found []tlog.Hash, _ error) {
		for _, index := range indexes {
			found = append(found, stored[index])
		}
		return found, nil
	})
	var size int64
	events := must(filepath.Glob(os.Args[2] + "/events/*/*"))
	checkpoints := must(filepath.Glob(os.Args[2] + "/checkpoints/*/*"))
	for part, name := range events {
		content := must(io.ReadAll(must(gzip.NewReader(bytes.NewReader(must(os.ReadFile(name)))))))
		for line := range bytes.Lines(content) {
			stored = append(stored, must(tlog.StoredHashes(size, line[:len(line)-1], hashes))...)
			size++
		}
		tree := tlog.Tree{N: size, Hash: must(tlog.TreeHash(size, hashes))}
		if openCheckpoint(must(os.ReadFile(checkpoints[part])), keys) != tree {
			log.Fatalf("%s does not match its checkpoint", name)
		}
	}

	proven := 0
	for _, name := range os.Args[3:] {
		var proof struct {
			Checkpoint string
			Lines      []struct {
				Leaf int64
				Line string
				Path tlog.RecordProof
			}
		}
		must(0, json.Unmarshal(must(os.ReadFile(name)), &proof))
		tree := openCheckpoint([]byte(proof.Checkpoint), keys)
		for _, each := range proof.Lines {
			must(0, tlog.CheckRecord(each.Path, tree.N, tree.Hash, each.Leaf, tlog.RecordHash([]byte(each.Line))))
			proven++
		}
	}
	fmt.Printf("%d parts, %d lines, %d proven\n", len(events), size, proven)
}
