// SPDX-License-Identifier: AGPL-3.0-or-later

/** Takes and restores snapshots of a real etcd with etcd's own tools. @module */

import { dirname, join } from "node:path";
import { CodedError } from "../../../lib/base/errors.ts";
import type { RealKubernetes } from "./programs.ts";

/** The database of a running etcd at an endpoint, or of a stopped etcd in the directory. */
export async function readDatabase(
  kubernetes: RealKubernetes,
  endpoint: string | undefined,
): Promise<Uint8Array> {
  if (endpoint === undefined) {
    return await Deno.readFile(join(kubernetes.directory, "etcd/member/snap/db"));
  }
  const file = join(kubernetes.directory, "snapshot");
  await runTool(kubernetes, ["etcdctl"], [`--endpoints=${endpoint}`, "snapshot", "save", file]);
  // Strip the trailing checksum.
  return (await Deno.readFile(file)).subarray(0, -32);
}

/** Restores a snapshot or a database file into an empty data directory. */
export async function restoreDatabase(
  kubernetes: RealKubernetes,
  bytes: Uint8Array,
): Promise<void> {
  const { directory } = kubernetes;
  await Deno.mkdir(directory, { recursive: true, mode: 0o700 });
  await Deno.writeFile(join(directory, "snapshot"), bytes);
  await runTool(kubernetes, ["etcdutl", "etcdctl"], [
    ...["snapshot", "restore", join(directory, "snapshot")],
    `--data-dir=${join(directory, "etcd")}`,
    `--skip-hash-check=${bytes.length % 512 === 0}`,
  ]);
}

async function runTool(
  { programs }: RealKubernetes,
  names: readonly string[],
  args: string[],
): Promise<void> {
  for (const name of names) {
    const path = join(dirname(programs.etcd), name);
    if (!await Deno.stat(path).catch(() => undefined)) continue;
    const { success, stderr } = await new Deno.Command(path, { args, clearEnv: true }).output();
    if (success) return;
    throw new CodedError(
      "internal",
      `${name} failed: ${new TextDecoder().decode(stderr).slice(-500)}`,
    );
  }
  throw new CodedError(
    "failedPrecondition",
    `The lab needs ${names.join(" or ")} beside ${programs.etcd}; Debian has it in "etcd-client"`,
  );
}
