// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Compares the goodput of the user-space TCP stack and kernel TCP over the same lossy link.
 *
 * Needs root, `ip` and Go. Our stack runs in virtual time, and the kernel's in real time between
 * two network namespaces. The link model, the order of its random decisions and the seeds are the
 * same. Both use CUBIC, 1,280-byte packets, a 1 MiB send buffer and the same maximum window.
 *
 * @module
 */

import { join } from "node:path";
import type { NetworkFaults } from "../../link/testing_network.ts";
import { LINE, transfer, withWorld } from "../../link/testing_world.ts";
import { endChild } from "../support/child_process.ts";
import { must, run } from "../support/wireguard_go.ts";
import { median, report, sized } from "./figures.ts";

const ROUNDS = sized(3, 1);
const FOLDER = new URL("./lossy_line", import.meta.url).pathname;
const MIB = 1024 * 1024;
/** TCP buffer sizes. The kernel counts its own overhead in them, which about equals the data. */
const BUFFERS = "4096 131072 2097152";

interface Case {
  readonly name: string;
  readonly faults: NetworkFaults;
  readonly size: number;
}

const SHORT: NetworkFaults = { ...LINE, delayMs: 10 };
const LONG: NetworkFaults = { ...LINE, delayMs: 100 };

const CASES: readonly Case[] = [
  { name: "20 ms", faults: SHORT, size: 16 * MIB },
  { name: "20 ms, 1 % loss", faults: { ...SHORT, loss: 0.01 }, size: 4 * MIB },
  { name: "20 ms, 10 % of packets late", faults: { ...SHORT, reordered: 0.1 }, size: 8 * MIB },
  { name: "200 ms, 0.1 % loss", faults: { ...LONG, loss: 0.001 }, size: 4 * MIB },
];

const id = Deno.pid % 10_000;
const SIDES = [`btla${id}`, `btlb${id}`] as const;
const ADDRESSES = ["fdae::1", "fdae::2"] as const;
const ADDRESS = `[${ADDRESSES[1]}]:9000`;

async function build(): Promise<string> {
  const binary = join(await Deno.makeTempDir(), "lossy_line");
  const { success } = await new Deno.Command("go", {
    args: ["build", "-buildvcs=false", "-o", binary, "."],
    cwd: FOLDER,
  }).spawn().status;
  if (!success) throw new Error("Cannot build the lossy_line program");
  return binary;
}

function inside(side: string, ...args: string[]): Deno.Command {
  return new Deno.Command("ip", { args: ["netns", "exec", side, ...args], stdout: "piped" });
}

async function firstLine(child: Deno.ChildProcess): Promise<string> {
  const reader = child.stdout.getReader();
  const { value } = await reader.read();
  reader.releaseLock();
  return new TextDecoder().decode(value).trim();
}

/** Creates the two network namespaces. Their links are created anew for each measurement. */
async function prepare(): Promise<void> {
  for (const side of SIDES) {
    await must("ip", "netns", "add", side);
    const settings = [
      "net.ipv4.tcp_no_metrics_save=1",
      `net.ipv4.tcp_rmem=${BUFFERS}`,
      `net.ipv4.tcp_wmem=${BUFFERS}`,
    ];
    await must("ip", "netns", "exec", side, "sysctl", "-qw", ...settings);
  }
}

/** The goodput of the kernel's TCP in Mbit/s. */
async function kernel(line: string, { faults, size }: Case, seed: number): Promise<number> {
  const flags = [
    `-loss=${faults.loss ?? 0}`,
    `-duplicates=${faults.duplicates ?? 0}`,
    `-reordered=${faults.reordered ?? 0}`,
    `-delay=${faults.delayMs ?? 0}`,
    `-rate=${faults.bytesPerSecond ?? 0}`,
    `-queue=${faults.queue ?? 1e9}`,
    `-seed=${seed}`,
  ];
  const child = new Deno.Command(line, {
    args: [...flags, "line", ...SIDES],
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  let sink: Deno.ChildProcess | undefined;
  try {
    await firstLine(child);
    for (const [i, side] of SIDES.entries()) {
      await must("ip", "link", "set", side, "netns", side);
      const address = `${ADDRESSES[i]}/64`;
      await must("ip", "-n", side, "addr", "add", address, "dev", side, "nodad");
      await must("ip", "-n", side, "link", "set", side, "mtu", "1280", "up");
    }
    sink = inside(SIDES[1], line, "sink", ADDRESS).spawn();
    await firstLine(sink);
    const send = inside(SIDES[0], line, "send", ADDRESS, String(size));
    const { stdout, success } = await send.output();
    if (!success) throw new Error("The kernel's transfer failed");
    return size * 8 / 1000 / Number(new TextDecoder().decode(stdout));
  } finally {
    for (const process of [sink, child]) {
      if (process === undefined) continue;
      await Promise.all([process.stdout.cancel(), endChild(process)]);
    }
  }
}

async function ours({ faults, size }: Case, seed: number): Promise<number> {
  let rate = 0;
  await withWorld(seed, faults, async (world) => void (rate = await transfer(world, size)));
  return rate;
}

const binary = await build();
try {
  await prepare();
  for (const it of CASES.slice(0, sized(Infinity, 1))) {
    const seeds = Array.from({ length: ROUNDS }, (_, i) => 100 + i);
    const mine: number[] = [];
    const theirs: number[] = [];
    for (const seed of seeds) {
      mine.push(await ours(it, seed));
      theirs.push(await kernel(binary, it, seed));
    }
    const peer = { peer: "Linux", peerValue: median(theirs) };
    report(`one transfer over ${it.name}`, median(mine), "Mbit/s", peer);
  }
} finally {
  for (const side of SIDES) await run("ip", "netns", "del", side);
  await Deno.remove(join(binary, ".."), { recursive: true });
}
