package weir

import "syscall"

// limitUnsentBytes keeps the kernel from taking megabytes at once, which would hide the progress
// of a slow upload. It does not limit the bytes in flight.
func limitUnsentBytes(socket uintptr) {
	const tcpNotSentLowat = 25
	_ = syscall.SetsockoptInt(int(socket), syscall.IPPROTO_TCP, tcpNotSentLowat, 64<<10)
}
