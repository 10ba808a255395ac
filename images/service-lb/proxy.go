package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// A route is all that a proxy depends on, so a Service that changes gets a new one. Open TCP connections stay.
type route struct {
	port   port
	target string
	// If set, it takes the place of the target: that cluster IP leads only to pods on this node.
	viaNodePort int
	sources     string
}

func listen(address string, r route) (io.Closer, error) {
	filter, err := sourceFilter(r.sources)
	if err != nil {
		return nil, err
	}
	config := net.ListenConfig{Control: func(_, _ string, socket syscall.RawConn) error {
		if filter == nil {
			return nil
		}
		var attachErr error
		controlErr := socket.Control(func(fd uintptr) { attachErr = syscall.AttachLsf(int(fd), filter) })
		return errors.Join(controlErr, attachErr)
	}}
	// The socket of Multipath TCP takes no filter.
	config.SetMultipathTCP(false)
	local, target := net.JoinHostPort(address, strconv.Itoa(r.port.number)), r.target
	if r.viaNodePort != 0 {
		target = net.JoinHostPort(address, strconv.Itoa(r.viaNodePort))
	}

	if r.port.protocol == "UDP" {
		socket, err := config.ListenPacket(context.Background(), "udp4", local)
		if err == nil {
			go relayDatagrams(socket.(*net.UDPConn), target)
		}
		return socket, err
	}
	listener, err := config.Listen(context.Background(), "tcp4", local)
	if err == nil {
		go acceptAll(listener, func(client *net.TCPConn) { relayStream(client, target) })
	}
	return listener, err
}

// sourceFilter is a socket filter that drops the packets of other sources, so that they cannot even connect.
// It is nil without ranges.
func sourceFilter(ranges string) ([]syscall.SockFilter, error) {
	// SKF_NET_OFF of linux/filter.h, and the source's offset in an IPv4 header.
	const sourceAddress = 1<<32 - 0x100000 + 12
	drop := syscall.SockFilter{Code: syscall.BPF_RET}
	accept := syscall.SockFilter{Code: syscall.BPF_RET, K: 1<<32 - 1}
	if ranges == "" {
		return nil, nil
	}
	var filter []syscall.SockFilter
	for text := range strings.SplitSeq(ranges, ",") {
		_, block, err := net.ParseCIDR(strings.TrimSpace(text))
		if err != nil {
			return nil, fmt.Errorf("its source range %q is no CIDR block", text)
		}
		if len(block.IP) == net.IPv4len {
			filter = append(filter,
				syscall.SockFilter{Code: syscall.BPF_LD | syscall.BPF_W | syscall.BPF_ABS, K: sourceAddress},
				syscall.SockFilter{Code: syscall.BPF_ALU | syscall.BPF_AND, K: binary.BigEndian.Uint32(block.Mask)},
				syscall.SockFilter{Code: syscall.BPF_JMP | syscall.BPF_JEQ, K: binary.BigEndian.Uint32(block.IP), Jf: 1},
				accept)
		}
	}
	return append(filter, drop), nil
}

func acceptAll(listener net.Listener, handle func(*net.TCPConn)) {
	for {
		client, err := listener.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			log.Print(err)
			time.Sleep(time.Second)
		default:
			go handle(client.(*net.TCPConn))
		}
	}
}

// relayStream passes on the end of each direction by itself, and a failure as a reset.
func relayStream(client *net.TCPConn, target string) {
	defer client.Close()
	connection, err := net.DialTimeout("tcp", target, 30*time.Second)
	if err != nil {
		reset(client)
		return
	}
	server := connection.(*net.TCPConn)
	defer server.Close()
	pass := func(to, from *net.TCPConn) {
		if _, err := io.Copy(to, from); err != nil {
			reset(to)
			reset(from)
		}
		_ = to.CloseWrite()
	}
	var upload sync.WaitGroup
	upload.Go(func() { pass(server, client) })
	pass(client, server)
	upload.Wait()
}

func reset(connection *net.TCPConn) {
	_ = connection.SetLinger(0)
	connection.Close()
}

const (
	largestDatagram = 1 << 16
	// As long as conntrack keeps an answered flow.
	flowIdleTime = 2 * time.Minute
	// Each flow has a socket and a buffer, and a resolver sends each query from a new port.
	mostFlows = 1024
)

// A flow carries the datagrams of one client.
type flow struct {
	server   net.Conn
	lastSent time.Time
}

// relayDatagrams gives each client a socket of its own, so that the answers find their way back.
func relayDatagrams(socket *net.UDPConn, target string) {
	flows := map[netip.AddrPort]*flow{}
	defer func() {
		for _, f := range flows {
			f.server.Close()
		}
	}()
	buffer := make([]byte, largestDatagram)
	for {
		size, client, err := socket.ReadFromUDPAddrPort(buffer)
		if err != nil {
			return
		}
		if f := flows[client]; f != nil && f.send(buffer[:size]) == nil {
			continue
		}
		server, err := net.Dial("udp", target)
		if err != nil {
			log.Print(err)
			continue
		}
		makeRoom(flows, client)
		flows[client] = &flow{server: server}
		_ = flows[client].send(buffer[:size])
		go relayAnswers(server, socket, client)
	}
}

func (f *flow) send(datagram []byte) error {
	f.lastSent = time.Now()
	_ = f.server.SetReadDeadline(f.lastSent.Add(flowIdleTime))
	_, err := f.server.Write(datagram)
	return err
}

// makeRoom ends the client's earlier flow, or else the least recently used one of a full table.
func makeRoom(flows map[netip.AddrPort]*flow, client netip.AddrPort) {
	victim := client
	if flows[client] == nil && len(flows) >= mostFlows {
		for other, f := range flows {
			if flows[victim] == nil || f.lastSent.Before(flows[victim].lastSent) {
				victim = other
			}
		}
	}
	if f := flows[victim]; f != nil {
		f.server.Close()
		delete(flows, victim)
	}
}

func relayAnswers(server net.Conn, socket *net.UDPConn, client netip.AddrPort) {
	defer server.Close()
	buffer := make([]byte, largestDatagram)
	for {
		size, err := server.Read(buffer)
		if err != nil {
			return
		}
		_ = server.SetReadDeadline(time.Now().Add(flowIdleTime))
		_, _ = socket.WriteToUDPAddrPort(buffer[:size], client)
	}
}
