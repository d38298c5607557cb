// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta lab --standalone`: a self-managed cluster beside the lab's server. @module */

import { join } from "node:path";
import type { Logger } from "../../lib/base/log.ts";
import { shellWord } from "../../lib/base/shell.ts";
import type { KubernetesPrograms } from "./kubernetes.ts";

/** The cluster, and the file with which clients reach it. */
export interface LabStandalone {
  readonly name: string;
  readonly addresses: readonly string[];
  readonly talosconfigFile: string;
}

/** Starts a control plane and two workers, and writes their talosconfig into `directory`. */
export async function startLabStandalone(
  { talos, speed }: { readonly talos: string; readonly speed: number },
  { directory, programs, log }: {
    readonly directory: string;
    readonly programs: KubernetesPrograms | undefined;
    readonly log: Logger;
  },
  cleanup: AsyncDisposableStack,
): Promise<LabStandalone> {
  const { startStandaloneCluster } = await import("../../lab/standalone.ts");
  const { paceAt } = await import("../../lab/machine_core.ts");
  const { name, addresses, talosconfig } = cleanup.use(
    await startStandaloneCluster({
      workers: 2,
      talosVersion: `v${talos}`,
      pace: paceAt(speed),
      kubernetes: programs && { programs, directory: join(directory, "kubernetes") },
      log,
    }),
  );
  const talosconfigFile = join(directory, "talosconfig");
  await Deno.writeTextFile(talosconfigFile, talosconfig, { mode: 0o600 });
  return { name, addresses, talosconfigFile };
}

/** Says how to adopt the cluster; `options` are the arguments that select the lab's server. */
export function describeStandalone(
  { name, addresses, talosconfigFile }: LabStandalone,
  ctl: string,
  options: readonly string[],
): string {
  const words = ["--talosconfig", talosconfigFile, ...options].map(shellWord);
  return `the self-managed cluster "${name}" runs on ${addresses.join(", ")}; adopt it with:\n` +
    `  ${ctl} cluster adopt ${words.join(" ")}`;
}
