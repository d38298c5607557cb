// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Benchmarks the tunnel against wireguard-go. A peer that uses wireguard-go and kernel TCP
 * exchanges data with three echo servers: wireguard-go, our user-space network stack, and our TUN
 * interface. `BATUTA_BENCH_BASELINE_SOURCE` adds the tunnel of another checkout.
 *
 * Needs root and `wireguard-go`. Compare the ratios: each round measures all servers in a row.
 *
 * @module
 */

import { resolve } from "node:path";
import { SERVER_ADDRESS } from "../../link/addresses.ts";
import { generateKey } from "../../link/wireguard/keys.ts";
import { endChild } from "../support/child_process.ts";
import {
  isPossible,
  MACHINE_ADDRESS,
  must,
  note,
  type Peer,
  startWireguardGo,
  withPeer,
  withServerNamespace,
} from "../support/wireguard_go.ts";
import { cpuMs, median, report, sized } from "./figures.ts";

const SIZE = sized(256, 8) * 1024 * 1024;
const ROUNDS = sized(3, 1);
const PORT = "8091";
const UDP_PORT = "50187";
const ROOT = new URL("../..", import.meta.url).pathname;
const DENO = [Deno.execPath(), "run", "-qA", "--config", `${ROOT}deno.json`];
const PEER_PROGRAM = [...DENO, `${ROOT}tests/support/wireguard_go_peer.ts`];
const BASELINE = Deno.env.get("BATUTA_BENCH_BASELINE_SOURCE");

const server = generateKey();
const machine = generateKey();

interface Figure {
  readonly megabits: number;
  readonly cpuSeconds: number;
}

/** The peer, and the arguments of `ip` that run a program on the server's side. */
interface Site {
  readonly peer: Peer;
  readonly inside: readonly string[];
}

/** Starts an echo server, and measures sending data to it. `pids` are its further processes. */
async function measure({ peer, inside }: Site, echo: string[], ...pids: number[]): Promise<Figure> {
  const child = new Deno.Command("ip", { args: [...inside, ...echo], stdout: "piped" }).spawn();
  const output = child.stdout.getReader();
  const serverCpuMs = async (): Promise<number> =>
    (await Promise.all([child.pid, ...pids].map((pid) => cpuMs(pid)))).reduce((a, b) => a + b);
  const send = async (size: number): Promise<void> => {
    const sender = peer.inside(...PEER_PROGRAM, "send", SERVER_ADDRESS, PORT, String(size));
    const { success, stderr } = await sender.output();
    if (!success) throw new Error(`Cannot send ${size} bytes: ${new TextDecoder().decode(stderr)}`);
  };
  try {
    if ((await output.read()).done) throw new Error("The echo server has exited");
    await peer.set("peer", server.publicKey, "remove");
    const endpoint = ["endpoint", `${peer.hostAddress}:${UDP_PORT}`];
    await peer.set("peer", server.publicKey, "allowed-ips", `${SERVER_ADDRESS}/128`, ...endpoint);
    // The first exchange brings up the tunnel and warms the code.
    await send(SIZE / 8);
    const cpuBefore = await serverCpuMs();
    const startMs = performance.now();
    await send(SIZE);
    const megabits = SIZE * 8 / 1000 / (performance.now() - startMs);
    return { megabits, cpuSeconds: (await serverCpuMs() - cpuBefore) / 1000 };
  } finally {
    await Promise.all([output.cancel(), endChild(child)]);
  }
}

function measureOurs(site: Site, checkout: string, mode: string): Promise<Figure> {
  const program = [...DENO, `${ROOT}tests/bench/tunnel_echo.ts`, resolve(checkout), mode];
  const tunnel = [server.privateKey, UDP_PORT, machine.publicKey, MACHINE_ADDRESS];
  return measure(site, [...program, ...tunnel, PORT]);
}

/** Measures a server that uses wireguard-go and kernel TCP. */
async function measureGo(site: Site, round: number): Promise<Figure> {
  // Use a new link name, because the previous round's link may still exist.
  const link = `btgo${round}`;
  const within = (...args: string[]): Promise<void> => must("ip", ...site.inside, ...args);
  await using daemon = await startWireguardGo(link, "ip", ...site.inside);
  const keyFile = await Deno.makeTempFile();
  await Deno.writeTextFile(keyFile, server.privateKey);
  await within("wg", "set", link, "private-key", keyFile, "listen-port", UDP_PORT)
    .finally(() => Deno.remove(keyFile));
  await within("wg", "set", link, "peer", machine.publicKey, "allowed-ips", MACHINE_ADDRESS);
  await within("ip", "addr", "add", `${SERVER_ADDRESS}/64`, "dev", link, "nodad");
  await within("ip", "link", "set", link, "mtu", "1280", "up");
  return await measure(site, [...PEER_PROGRAM, "echo", PORT], daemon.pid);
}

async function compare(site: Site): Promise<void> {
  const go: Figure[] = [];
  const checkouts = Object.entries({ "": ROOT, ...BASELINE ? { "baseline, ": BASELINE } : {} });
  const ours = checkouts.flatMap(([label, checkout]) =>
    ["user", "tun"].map((mode) => ({ label, checkout, mode, figures: [] as Figure[] }))
  );
  for (let round = 0; round < ROUNDS; round++) {
    go.push(await measureGo(site, round));
    for (const it of ours) it.figures.push(await measureOurs(site, it.checkout, it.mode));
  }
  const rate = (figures: readonly Figure[]): number => median(figures.map((it) => it.megabits));
  const cpu = (figures: readonly Figure[]): number =>
    median(figures.map((it) => it.cpuSeconds)) * 1024 ** 3 / SIZE;
  const peer = "wireguard-go";
  for (const { label, mode, figures } of ours) {
    const name = `${label}mode ${mode}`;
    report(`${name}, each way`, rate(figures), "Mbit/s", { peer, peerValue: rate(go) });
    report(`${name}, CPU of a GiB`, cpu(figures), "s", { peer, peerValue: cpu(go) });
  }
}

if (!isPossible) {
  console.error(`Cannot compare${note}`);
  Deno.exit(1);
}
await withPeer(
  machine,
  (peer) =>
    withServerNamespace(peer, (_, name) => compare({ peer, inside: ["netns", "exec", name] })),
);
