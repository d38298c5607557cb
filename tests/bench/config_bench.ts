// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures generating and patching machine configurations, beside Talos's own library where Go is
 * installed: both on one core, one after the other, with the same inputs.
 *
 * @module
 */

import { join } from "node:path";
import {
  type Bundle,
  bundleFromJson,
  bundleToJson,
  bundleToYaml,
  generateBundle,
} from "../../talos/config/secrets/bundle.ts";
import { parseContract } from "../../talos/config/contract.ts";
import { generateConfig } from "../../talos/config/generate/generate.ts";
import type { GenerateInput } from "../../talos/config/generate/input.ts";
import { applyPatches } from "../../talos/config/patch/patch.ts";
import { validateConfig } from "../../talos/config/validate/validate.ts";
import { buildMachinery } from "../configuration/machinery.ts";
import { report, sized } from "./figures.ts";

/** How long each figure is measured; the Go program takes 2 s. */
const MEASURE_FOR_MS = sized(2000, 500);

/** The number of machines whose configurations are generated, one per event loop iteration. */
const MACHINES = sized(1000, 200);

/** The measurements that are also taken with Talos's library. */
const NAMES: Readonly<Record<string, string>> = {
  generate: "configurations generated and encoded",
  patch: "three patches read and applied",
};

const PATCHES = [
  `machine:
  certSANs:
    - cluster.example.org
  kubelet:
    extraArgs:
      rotate-server-certificates: "true"
  sysctls:
    net.core.somaxconn: "1024"
cluster:
  network:
    podSubnets:
      - 10.42.0.0/16
`,
  `machine:
  kubelet:
    nodeIP:
      validSubnets:
        - 10.0.0.0/8
  sysctls:
    net.core.somaxconn: "4096"
  nodeLabels:
    pool: blue
`,
  `machine:
  certSANs:
    - node-1.example.org
  nodeLabels:
    pool: green
`,
];

function measure(run: () => void): number {
  for (let i = 0; i < 50; i++) run();
  const start = performance.now();
  let count = 0;
  while (performance.now() - start < MEASURE_FOR_MS) {
    run();
    count++;
  }
  return count / ((performance.now() - start) / 1000);
}

/** The CPU time of the main thread if the OS reports it, otherwise wall-clock time. */
function mainThreadMs(): number {
  try {
    const text = Deno.readTextFileSync(`/proc/${Deno.pid}/task/${Deno.pid}/schedstat`);
    return Number(text.split(" ")[0]) / 1e6;
  } catch {
    return performance.now();
  }
}

/**
 * Runs a task and returns the longest time for which it blocked the event loop.
 *
 * Only the thread's CPU time is counted, so that a busy host does not change the result.
 */
async function longestBlockMs(task: () => Promise<void>): Promise<number> {
  let longest = 0;
  let last = mainThreadMs();
  const ticker = setInterval(() => {
    const now = mainThreadMs();
    longest = Math.max(longest, now - last);
    last = now;
  }, 1);
  try {
    await task();
  } finally {
    clearInterval(ticker);
  }
  return longest;
}

function inputOf(bundle: Bundle, sans: readonly string[] = []): GenerateInput {
  return {
    bundle,
    clusterName: "bench",
    endpoint: "https://bench.example.org:6443",
    kubernetesVersion: "1.33.1",
    contract: parseContract("v1.12"),
    machineType: "controlplane",
    options: { installDisk: "/dev/sda", additionalSubjectAltNames: sans },
  };
}

/** Generates, patches and validates every machine's configuration, one per event loop iteration. */
async function configureCluster(bundle: Bundle): Promise<void> {
  const stored = bundleToJson(bundle);
  for (let i = 0; i < MACHINES; i++) {
    // The server reads the stored secrets again for every machine.
    const input = inputOf(bundleFromJson(stored), [`node-${i}`]);
    const config = applyPatches(generateConfig(input), PATCHES);
    const findings = validateConfig(config, { mode: "metal", talosVersion: "v1.12.0" });
    if (findings.length > 0) throw new Error(`Cannot use configuration: ${findings[0]?.message}`);
    await new Promise((resolve) => setImmediate(resolve));
  }
}

async function main(): Promise<void> {
  const contract = parseContract("v1.12");
  let bundle = await generateBundle({ contract, nowMs: Date.now() });
  const bundleBlock = await longestBlockMs(async () => {
    bundle = await generateBundle({ contract, nowMs: Date.now() });
  });
  report("longest main-thread stall while generating secrets", bundleBlock, "ms");
  const generated = generateConfig(inputOf(bundle));
  const generate = measure(() => generateConfig(inputOf(bundle)));
  const patch = measure(() => applyPatches(generated, PATCHES));
  let seconds = 0;
  const clusterBlock = await longestBlockMs(async () => {
    const start = performance.now();
    await configureCluster(bundle);
    seconds = (performance.now() - start) / 1000;
  });
  report(`${MACHINES} machines generated, patched and checked`, seconds, "s");
  report("longest main-thread stall during that step", clusterBlock, "ms");
  const peer = await measureGo(bundle);
  for (const [name, value] of Object.entries({ generate, patch })) {
    const peerValue = peer.get(name);
    const compared = peerValue === undefined ? undefined : { peer: "Talos's library", peerValue };
    report(NAMES[name] ?? name, value, "/s", compared);
  }
}

/** The operations per second of Talos's own library on the same inputs, by measurement name. */
async function measureGo(bundle: Bundle): Promise<ReadonlyMap<string, number>> {
  const rates = new Map<string, number>();
  const { program, reason } = await buildMachinery();
  if (program === undefined) {
    console.error(`without Talos's own library: ${reason}`);
    return rates;
  }
  const folder = await Deno.makeTempDir();
  try {
    const bundleFile = join(folder, "bundle.yaml");
    await Deno.writeTextFile(bundleFile, bundleToYaml(bundle));
    const patchFiles = await Promise.all(PATCHES.map(async (text, i) => {
      const file = join(folder, `patch-${i}.yaml`);
      await Deno.writeTextFile(file, text);
      return file;
    }));
    const { stdout } = await new Deno.Command(program, {
      args: ["bench", bundleFile, ...patchFiles],
      stderr: "inherit",
    }).output();
    for (const line of new TextDecoder().decode(stdout).trim().split("\n")) {
      const { name, value } = JSON.parse(line);
      rates.set(String(name).split(" ")[1] ?? "", value);
    }
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
  return rates;
}

if (import.meta.main) await main();
