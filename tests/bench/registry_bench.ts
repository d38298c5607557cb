// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures 20 parallel pulls from the built-in registry and from `docker-registry`, and the memory
 * that a large layer needs in `bundle create`, `bundle import` and the server. Argument: the size
 * of the large layer in MiB.
 *
 * @module
 */

import { randomBytes } from "node:crypto";
import { createWriteStream } from "node:fs";
import { pipeline } from "node:stream/promises";
import { createGzip } from "node:zlib";
import { temporaryDirectory } from "../../adapters/registry/testing.ts";
import { runProgram } from "../support/run_program.ts";
import { freeTcpPort } from "../support/ports.ts";
import { startServerProcess, within } from "../support/server_process.ts";
import { BATUTA } from "../support/program.ts";
import { startDockerRegistry } from "../support/docker_registry.ts";
import { cpuMs, median, report, residentKib, sized } from "./figures.ts";

const PULLS = 20;
/** The layers of a typical image, in MiB. */
const LAYERS = sized([48, 12, 3, 1], [4, 1]);
const LARGE_MIB = Number(Deno.args[0] ?? sized(1024, 32));

using scratch = temporaryDirectory();
const cwd = scratch.path;
await using peer = await startDockerRegistry(cwd);
const own = `127.0.0.1:${freeTcpPort()}`;
await using server = await startServerProcess({
  prepare: (directory) =>
    Deno.writeTextFile(
      `${directory}/batuta.yaml`,
      `registry: {enabled: true, bindAddress: "${own}"}\n`,
      { append: true },
    ),
});

/** Pushes an image of incompressible layers. The gzip header keeps crane from compressing them. */
async function push(name: string, sizes: readonly number[]): Promise<void> {
  for (const [index, mib] of sizes.entries()) {
    const block = randomBytes(1 << 20);
    const blocks = Array.from({ length: mib }, () => block);
    await pipeline(blocks, createGzip({ level: 0 }), createWriteStream(`${cwd}/${index}.gz`));
  }
  const files = sizes.flatMap((_, index) => ["-f", `${index}.gz`]);
  await runProgram("crane", ["append", ...files, "-t", `${peer.host}/${name}:1`], { cwd });
  for (const index of sizes.keys()) await Deno.remove(`${cwd}/${index}.gz`);
}

/** Runs `batuta bundle`, and returns its peak memory in MiB. */
async function bundle(...args: string[]): Promise<number> {
  const [program, ...before] = BATUTA;
  const options = { args: [...before, "bundle", ...args], cwd, env: { DOCKER_CONFIG: cwd } };
  const child = new Deno.Command(program, { ...options, stdout: "null" }).spawn();
  let peakKib = 0;
  const timer = setInterval(async () => {
    peakKib = await residentKib(child.pid, "VmHWM").catch(() => peakKib);
  }, 20);
  const { success } = await child.status.finally(() => clearInterval(timer));
  if (!success) throw new Error(`batuta bundle ${args[0]} failed`);
  return peakKib / 1024;
}

/** Pulls the manifest and the blobs of an image over one connection for each client. */
async function pull(host: string, name: string, clients: number): Promise<number> {
  const accept = "application/vnd.docker.distribution.manifest.v2+json";
  const base = `http://${host}/v2/${name}`;
  const { config, layers } = await (await fetch(`${base}/manifests/1`, { headers: { accept } }))
    .json();
  const blobs: { digest: string; size: number }[] = [config, ...layers];
  const urls = [`${base}/manifests/1`, ...blobs.map(({ digest }) => `${base}/blobs/${digest}`)];
  const args = [
    "-sSf",
    "-H",
    `accept: ${accept}`,
    ...urls.flatMap((url) => ["-o", "/dev/null", url]),
  ];
  const startMs = performance.now();
  await Promise.all(Array.from({ length: clients }, () => runProgram("curl", args)));
  const mib = clients * blobs.reduce((sum, { size }) => sum + size, 0) / 2 ** 20;
  return mib / ((performance.now() - startMs) / 1000);
}

for (const [name, sizes] of [["app", LAYERS], ["large", [LARGE_MIB]]] as const) {
  await push(name, sizes);
  const what = `a bundle of ${sizes.reduce((a, b) => a + b)} MiB: peak memory of`;
  const image = ["--image", `${peer.host}/${name}:1`, "--no-dictionary"];
  report(`${what} bundle create`, await bundle("create", `${name}.tar`, ...image), "MiB");
  const config = ["--config", server.configPath];
  report(`${what} bundle import`, await bundle("import", `${name}.tar`, ...config), "MiB");
  await Deno.remove(`${cwd}/${name}.tar`);
}
await within(
  60_000,
  "the server has the bundles",
  async () => (await (await fetch(`http://${own}/v2/_catalog`)).text()).includes("/large"),
);

const sides = [[own, server.pid], [peer.host, peer.pid]] as const;
const [speeds, cpu] = [sides.map((): number[] => []), sides.map((): number[] => [])];
for (let round = 0; round < sized(5, 1); round++) {
  for (const [index, [host, pid]] of sides.entries()) {
    const beforeMs = await cpuMs(pid);
    speeds[index]?.push(await pull(host, "app", PULLS));
    cpu[index]?.push(await cpuMs(pid) - beforeMs);
  }
}
for (const [what, values, unit] of [["throughput", speeds, "MiB/s"], ["CPU", cpu, "ms"]] as const) {
  const [value = NaN, peerValue = NaN] = values.map(median);
  report(`${PULLS} parallel pulls: ${what}`, value, unit, { peer: "docker-registry", peerValue });
}

const beforeKib = await residentKib(server.pid);
let peakKib = beforeKib;
const timer = setInterval(
  async () => peakKib = Math.max(peakKib, await residentKib(server.pid)),
  50,
);
await pull(own, "large", 4).finally(() => clearInterval(timer));
report(
  `4 pulls of ${LARGE_MIB} MiB: growth of the server's memory`,
  (peakKib - beforeKib) / 1024,
  "MiB",
);
