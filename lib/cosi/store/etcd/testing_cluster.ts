// SPDX-License-Identifier: AGPL-3.0-or-later

/** An etcd cluster on loopback, for tests. @module */

import { ok } from "node:assert/strict";
import { startChild } from "../../../base/child.ts";
import { reservePort } from "../../../base/port.ts";
import { systemClock } from "../../../base/clock.ts";
import { createEtcdClient } from "./client.ts";

/** Whether etcd is installed. */
export const HAS_ETCD =
  (await new Deno.Command("sh", { args: ["-c", "command -v etcd"], stdout: "null" })
    .output()).code === 0;

/** A key for reads whose result does not matter. */
export const ANY_KEY = Uint8Array.of(0);

/** Polls until a condition holds. */
export async function until(what: string, holds: () => Promise<boolean>): Promise<void> {
  for (const endMs = Date.now() + 60_000; !await holds(); await systemClock.sleep(50)) {
    ok(Date.now() < endMs, what);
  }
}

/** Starts an etcd cluster with default settings: in particular, without auto-compaction. */
export async function startEtcdCluster(size: number, ...flags: string[]) {
  await using cleanup = new AsyncDisposableStack();
  const directory = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(directory, { recursive: true }));
  const url = async (): Promise<string> => `http://127.0.0.1:${await reservePort()}`;
  const urls = await Array.fromAsync(
    { length: size },
    async () => ({ endpoint: await url(), peer: await url() }),
  );
  const members = urls.map(({ endpoint, peer }, index) => {
    const pidFile = `${directory}/${index}.pid`;
    const start = () =>
      startChild("sh", [
        ...["-c", 'echo $$ >"$0"; exec etcd "$@"', pidFile],
        ...[`--name=m${index}`, `--data-dir=${directory}/${index}`, ...flags],
        ...[`--listen-client-urls=${endpoint}`, `--advertise-client-urls=${endpoint}`],
        ...[`--listen-peer-urls=${peer}`, `--initial-advertise-peer-urls=${peer}`],
        `--initial-cluster=${urls.map(({ peer }, index) => `m${index}=${peer}`)}`,
      ], { endsBy: "KILL" });
    let child = start();
    cleanup.defer(() => child.close());
    const restart = (): Promise<void> => {
      child = start();
      return untilAnswers(endpoint);
    };
    const freeze = (): void => Deno.kill(Number(Deno.readTextFileSync(pidFile)), "SIGSTOP");
    return { endpoint, freeze, kill: () => child.close(), restart };
  });
  for (const { endpoint } of members) await untilAnswers(endpoint);
  const started = cleanup.move();
  return { members, [Symbol.asyncDispose]: () => started.disposeAsync() };
}

async function untilAnswers(endpoint: string): Promise<void> {
  const client = createEtcdClient({ endpoints: [endpoint] });
  await until("etcd answers", () => client.range({ key: ANY_KEY }).then(Boolean, () => false))
    .finally(client.close);
}
