package key

import (
	"context"
	"errors"
	"io"
	"os"
	"sync/atomic"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/crypto"
	"meridian/store/durable"
)

// batchHelp ends the help of each command that has --batch.
const batchHelp = `Other fields are copied, and the rows stay in order. A row that fails gets the
field "batch_error", and the exit code is 7.`

func addBatchFlag(c *cobra.Command, batch *bool) {
	c.Flags().BoolVar(batch, "batch", false, "read and write many rows as JSON Lines")
}

const (
	onlySymmetric = "batches use only symmetric keys"
	tryOneRow     = "try a single row without --batch"
)

// notWithBatch lists the flags that cannot work with --batch, each with the reason or an alternative.
var notWithBatch = []struct{ flag, advice string }{
	{"to-region", "to move rows to another region, use meridian migrate run"},
	{"failover", "to decrypt in the second region, select it with --region"},
	{"raw", "rows hold their ciphertexts as Base64"},
	{"key", onlySymmetric},
	{"algorithm", onlySymmetric},
	{"version", onlySymmetric},
	{"from-key", onlySymmetric},
	{"from-algorithm", onlySymmetric},
	{"from-version", onlySymmetric},
	{"dry-run", tryOneRow},
	{"explain-api", tryOneRow},
}

// checkBatchFlags rejects the flags and the data argument that --batch would otherwise ignore.
func checkBatchFlags(c *cobra.Command, s *cli.Session, dataArgs []string) error {
	for _, rule := range notWithBatch {
		if c.Flags().Changed(rule.flag) {
			return clierr.UsageError("--%s cannot be used with --batch: %s", rule.flag, rule.advice)
		}
	}
	if c.Flags().Changed("output") && s.Format != "jsonl" {
		return clierr.UsageError("--output %s cannot be used with --batch, which always writes JSON Lines", s.Format)
	}
	if len(dataArgs) > 0 {
		return clierr.UsageError("--batch takes no data argument: pass the rows on stdin or with --in FILE")
	}
	return nil
}

// parseContextFlag returns the encryption context of NAME=VALUE pairs.
func parseContextFlag(pairs []string) (crypto.Context, error) {
	params := map[string]string{}
	if err := cli.AddContext(params, fieldContext, pairs); err != nil {
		return crypto.Context{}, err
	}
	return crypto.ParseContext([]byte(params[fieldContext]))
}

// encryptBatch implements `meridian encrypt --batch`.
func (f *dataFlags) encryptBatch(ctx context.Context, c *cobra.Command, s *cli.Session, args, contexts []string) error {
	if err := checkBatchFlags(c, s, args[1:]); err != nil {
		return err
	}
	format := &rowFormat{input: fieldPlaintext, output: fieldCiphertext, keyField: fieldKeyID}
	if err := format.setDefaults(ctx, s, args[0], contexts); err != nil {
		return err
	}
	return f.runBatch(ctx, newBatchRun(s, format, encryptRows))
}

// decryptBatch implements `meridian decrypt --batch`.
func (f *dataFlags) decryptBatch(
	ctx context.Context, c *cobra.Command, s *cli.Session, args, contexts []string, yes bool,
) error {
	if err := checkBatchFlags(c, s, args); err != nil {
		return err
	}
	context, err := parseContextFlag(contexts)
	if err != nil {
		return err
	}
	if err := f.confirmTerminalOutput(s, yes); err != nil {
		return err
	}
	format := &rowFormat{input: fieldCiphertext, output: fieldPlaintext, context: context}
	return f.runBatch(ctx, newBatchRun(s, format, decryptRows))
}

// reencryptBatch implements `meridian reencrypt --batch`.
func (f *reencryptFlags) reencryptBatch(ctx context.Context, c *cobra.Command, s *cli.Session, args []string) error {
	if err := checkBatchFlags(c, s, args[1:]); err != nil {
		return err
	}
	format := &rowFormat{input: fieldCiphertext, output: fieldCiphertext, keyField: fieldTo}
	if err := format.setDefaults(ctx, s, args[0], f.contexts); err != nil {
		return err
	}
	if f.dropContext || len(f.toContexts) > 0 {
		toContext, err := parseContextFlag(f.toContexts)
		if err != nil {
			return err
		}
		format.toContext = &toContext
	}
	return f.data.runBatch(ctx, newBatchRun(s, format, reencryptRows))
}

// setDefaults sets the key and the encryption context for rows that have none.
func (f *rowFormat) setDefaults(ctx context.Context, s *cli.Session, key string, contexts []string) (err error) {
	f.context, err = parseContextFlag(contexts)
	if err != nil {
		return err
	}
	f.key, err = s.KeyRef(ctx, key)
	return err
}

// runBatch connects a run to --in, --out and the progress bar.
func (f *dataFlags) runBatch(ctx context.Context, b *batchRun) error {
	input, err := openInput(b.Session, f.in, "one JSON object per line")
	if err != nil {
		return err
	}
	defer input.Close()
	file := regularFile(input)
	readsStdin := f.in == "" || f.in == "-"
	if readsStdin {
		file = regularFile(b.In)
	}
	if err := f.checkBatchOutput(file); err != nil {
		return err
	}
	counted := &countingReader{input: input}
	if f.showsProgress(b.Session, readsStdin) {
		var size int64
		if file != nil {
			size = file.Size()
		}
		bar := cliout.StartRowBar(b.Printer, size)
		defer bar.Stop()
		b.onProgress = func() { bar.Update(counted.read.Load(), b.progressText()) }
	}
	rows, stop := readUntilCanceled(ctx, counted)
	defer stop()
	isAtomic, err := f.streamOutput(b.Out, func(out io.Writer) error {
		return b.stream(ctx, rowfile.Decompress(rows, f.in), out)
	})
	switch {
	case err == nil:
		return b.failedRowsError()
	case b.lastLine == 0:
		return err
	case isAtomic:
		return clierr.Wrap(err, "%s was not written: ", f.out)
	}
	return clierr.Wrap(err, "the output ends after line %d of the input: ", b.lastLine)
}

// checkBatchOutput rejects an --out that would lose data or mislead. input is nil unless it is a regular file.
func (f *dataFlags) checkBatchOutput(input os.FileInfo) error {
	if compression, _ := rowfile.CompressionOf(f.out); compression != rowfile.Plain {
		return clierr.UsageError("--out %s: --batch does not compress; pipe its output through %s", f.out, compression)
	}
	if output, err := os.Stat(f.out); err == nil && input != nil && os.SameFile(input, output) {
		return clierr.UsageError("--out %s is the input, whose failed rows would be lost: write to another file", f.out)
	}
	return nil
}

// showsProgress reports whether there is a terminal for a progress bar that the rows do not use too.
func (f *dataFlags) showsProgress(s *cli.Session, readsStdin bool) bool {
	writesStdout := f.out == "" || f.out == "-"
	rowsOnTerminal := readsStdin && cliout.IsTerminal(s.In) || writesStdout && cliout.IsTerminal(s.Out)
	return cliout.IsTerminal(s.Err) && !s.Quiet && !s.NoProgress && !rowsOnTerminal
}

// streamOutput is writeOutput for data that write produces piece by piece. isAtomic says that the output is a regular
// file, which is replaced only if write succeeds.
func (f *dataFlags) streamOutput(stdout io.Writer, write func(io.Writer) error) (isAtomic bool, err error) {
	if f.out == "" || f.out == "-" {
		return false, write(stdout)
	}
	if info, err := os.Stat(f.out); err != nil || info.Mode().IsRegular() {
		return true, durable.StreamSecret(f.out, write)
	}
	file, err := os.OpenFile(f.out, os.O_WRONLY, 0) // a device or a pipe
	if err != nil {
		return false, err
	}
	return false, errors.Join(write(file), file.Close())
}

// regularFile describes the regular file that r reads. It returns nil for any other reader.
func regularFile(r io.Reader) os.FileInfo {
	file, ok := r.(*os.File)
	if !ok {
		return nil
	}
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil
	}
	return info
}

// countingReader counts the bytes that were read, for the progress bar.
type countingReader struct {
	input io.Reader
	read  atomic.Int64
}

func (r *countingReader) Read(p []byte) (int, error) {
	n, err := r.input.Read(p)
	r.read.Add(int64(n))
	return n, err
}

// readUntilCanceled returns a reader of input that fails as soon as ctx ends. A read of stdin cannot be interrupted, so
// a goroutine does it, which ends after stop as soon as its current read returns.
func readUntilCanceled(ctx context.Context, input io.Reader) (_ io.Reader, stop func()) {
	const bufferBytes = 256 << 10
	reader, writer := io.Pipe()
	go func() {
		buffer := make([]byte, bufferBytes)
		defer clear(buffer)
		_, err := io.CopyBuffer(writer, input, buffer)
		writer.CloseWithError(err)
	}()
	unregister := context.AfterFunc(ctx, func() { writer.CloseWithError(ctx.Err()) })
	return reader, func() {
		unregister()
		reader.Close()
	}
}
