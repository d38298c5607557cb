// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Benchmarks the tunnel against wireguard-go. A peer that uses wireguard-go and kernel TCP
 * exchanges data with three echo servers: wireguard-go, our user-space network stack, and our TUN
 * interface.
 *
 * Needs root and `wireguard-go`. Compare the ratios: each round measures all three in a row.
 *
 * @module
 */

import { silentLogger } from "../../base/log.ts";
import { SERVER_ADDRESS } from "../../link/addresses.ts";
import { generateKey } from "../../link/wireguard/keys.ts";
import { echo } from "../../link/testing.ts";
import { startTunnel, type TunnelMode } from "../../link/tunnel/tunnel.ts";
import { endChild } from "../support/child_process.ts";
import {
  isPossible,
  MACHINE_ADDRESS,
  must,
  note,
  type Peer,
  startWireguardGo,
  withPeer,
} from "../support/wireguard_go.ts";
import { cpuMs, median, report, sized } from "./figures.ts";

const SIZE = sized(64, 8) * 1024 * 1024;
const ROUNDS = sized(3, 1);
const PEER = "wireguard-go";
const PORT = 8091;
const UDP_PORT = 50_187;
const PROGRAM = new URL("../support/wireguard_go_peer.ts", import.meta.url).pathname;
const CONFIG = new URL("../../deno.json", import.meta.url).pathname;

const server = generateKey();
const machine = generateKey();

interface Figure {
  readonly megabits: number;
  readonly cpuSeconds: number;
}

/**
 * Connects the peer to an endpoint, and measures sending data that is echoed back.
 *
 * @param pids The processes of the server: its tunnel and its echo service.
 */
async function measure(peer: Peer, endpoint: string, ...pids: number[]): Promise<Figure> {
  const serverCpuMs = async (): Promise<number> =>
    (await Promise.all(pids.map((pid) => cpuMs(pid)))).reduce((sum, ms) => sum + ms);
  await peer.set("peer", server.publicKey, "remove");
  const allowed = ["allowed-ips", `${SERVER_ADDRESS}/128`];
  await peer.set("peer", server.publicKey, ...allowed, "endpoint", endpoint);
  const program = [Deno.execPath(), "run", "-A", "--config", CONFIG, PROGRAM];
  const echoed = (size: number): Promise<Deno.CommandOutput> =>
    peer.inside(...program, "send", SERVER_ADDRESS, String(PORT), String(size)).output();
  // The first exchange brings up the tunnel and warms the code.
  if (!(await echoed(1024 * 1024)).success) throw new Error(`Cannot reach ${endpoint}`);
  const cpuBefore = await serverCpuMs();
  const startMs = performance.now();
  if (!(await echoed(SIZE)).success) throw new Error(`Cannot transfer over ${endpoint}`);
  const seconds = (performance.now() - startMs) / 1000;
  const cpuSeconds = (await serverCpuMs() - cpuBefore) / 1000;
  return { megabits: SIZE * 8 / 1e6 / seconds, cpuSeconds };
}

async function measureOurs(peer: Peer, mode: TunnelMode): Promise<Figure> {
  const tunnel = await startTunnel({
    privateKey: server.privateKey,
    port: 0,
    address: SERVER_ADDRESS,
    mode,
    log: silentLogger,
  });
  try {
    await tunnel.peers.put("m", { publicKey: machine.publicKey, allowedIp: MACHINE_ADDRESS });
    const listener = await tunnel.net.listen(PORT);
    const serving = (async () => {
      for await (const { stream } of listener) {
        await echo(stream);
        stream.close();
      }
    })();
    const figure = await measure(peer, `${peer.hostAddress}:${tunnel.port}`, Deno.pid);
    listener.close();
    await serving;
    return figure;
  } finally {
    await tunnel.close();
  }
}

/** Measures a server that uses wireguard-go and kernel TCP, in this network namespace. */
async function measureGo(peer: Peer, round: number): Promise<Figure> {
  // Use a new link name, because the previous round's link may still exist.
  const link = `btgo${round}`;
  const keyFile = await Deno.makeTempFile();
  await Deno.writeTextFile(keyFile, server.privateKey);
  await using daemon = await startWireguardGo(link);
  const echoing = new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--config", CONFIG, PROGRAM, "echo", String(PORT)],
    stdout: "piped",
  }).spawn();
  try {
    const port = ["listen-port", String(UDP_PORT)];
    await must("wg", "set", link, "private-key", keyFile, ...port);
    const allowed = ["allowed-ips", `${MACHINE_ADDRESS}/128`];
    await must("wg", "set", link, "peer", machine.publicKey, ...allowed);
    await must("ip", "addr", "add", `${SERVER_ADDRESS}/64`, "dev", link, "nodad");
    await must("ip", "link", "set", link, "mtu", "1280", "up");
    const output = echoing.stdout.getReader();
    await output.read();
    output.releaseLock();
    return await measure(peer, `${peer.hostAddress}:${UDP_PORT}`, daemon.pid, echoing.pid);
  } finally {
    await Promise.all([echoing.stdout.cancel(), endChild(echoing)]);
    await Deno.remove(keyFile);
  }
}

if (!isPossible) {
  console.error(`Cannot compare${note}`);
  Deno.exit(1);
}
await withPeer(machine, async (peer) => {
  const go: Figure[] = [];
  const user: Figure[] = [];
  const tun: Figure[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    go.push(await measureGo(peer, round));
    user.push(await measureOurs(peer, "user"));
    tun.push(await measureOurs(peer, "tun"));
  }
  const rate = (figures: readonly Figure[]): number => median(figures.map((it) => it.megabits));
  const cpu = (figures: readonly Figure[]): number =>
    median(figures.map((it) => it.cpuSeconds)) * 1024 ** 3 / SIZE;
  for (const [name, figures] of [["mode user", user], ["mode tun", tun]] as const) {
    report(`${name}, each way`, rate(figures), "Mbit/s", { peer: PEER, peerValue: rate(go) });
    report(`${name}, CPU of a GiB`, cpu(figures), "s", { peer: PEER, peerValue: cpu(go) });
  }
});
