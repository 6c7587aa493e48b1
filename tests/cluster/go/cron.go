package main

// Evaluates cron expressions as the Kubernetes CronJob controller does. Each line on stdin has four tab-separated
// fields: a time zone, Unix seconds, a count and an expression. The output is one line of JSON with the next `count`
// instants in Unix seconds, or null if the expression is invalid. The list ends early at a gap of more than five years.

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/robfig/cron/v3"
)

func runCron() error {
	encoder := json.NewEncoder(os.Stdout)
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		fields := strings.SplitN(lines.Text(), "\t", 4)
		if len(fields) != 4 {
			return fmt.Errorf("expected four fields: %q", lines.Text())
		}
		after, err := strconv.ParseInt(fields[1], 10, 64)
		if err != nil {
			return err
		}
		count, err := strconv.Atoi(fields[2])
		if err != nil {
			return err
		}
		if err := encoder.Encode(instants(fields[0], fields[3], after, count)); err != nil {
			return err
		}
	}
	return lines.Err()
}

func instants(zone, expression string, after int64, count int) []int64 {
	schedule, err := cron.ParseStandard("TZ=" + zone + " " + expression)
	if err != nil {
		return nil
	}
	found := []int64{}
	for at := time.Unix(after, 0); len(found) < count; {
		at = schedule.Next(at)
		if at.IsZero() {
			break
		}
		found = append(found, at.Unix())
	}
	return found
}
