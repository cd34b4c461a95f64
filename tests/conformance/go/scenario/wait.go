package scenario

import (
	"fmt"
	"os"
	"runtime"
	"time"
)

// limit is the time of an idle machine that a wait may take. The harness allows a step some more.
const limit = 100 * time.Second

// Until ends the scenario unless holds returns true within the limit.
func Until(what string, holds func() bool) {
	for waited, before := time.Duration(0), time.Now(); !holds(); time.Sleep(100 * time.Millisecond) {
		now := time.Now()
		waited, before = waited+now.Sub(before)/slowdown(), now
		if waited > limit {
			panic(fmt.Sprintf("in %v not seen: %s", limit, what))
		}
	}
}

// slowdown is how many times longer than on an idle machine a thread takes at this moment.
func slowdown() time.Duration {
	load, err := os.ReadFile("/proc/loadavg")
	Must(err, "load")
	var average float64
	var runnable int
	_, err = fmt.Sscanf(string(load), "%f %f %f %d/", &average, &average, &average, &runnable)
	Must(err, "load")
	if runnable < runtime.NumCPU() {
		return 1
	}
	return time.Duration(runnable / runtime.NumCPU())
}
