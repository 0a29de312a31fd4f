//go:build !linux

package weir

func limitUnsentBytes(uintptr) {}
