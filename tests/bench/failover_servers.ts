// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Servers that take turns at one fleet. They share all ports except the API's, as behind a floating
 * IP address that moves without delay.
 *
 * @module
 */

import { basename } from "node:path";
import { parseDocument } from "yaml";
import { systemClock } from "../../lib/base/clock.ts";
import { SERVER_ENVIRONMENT } from "../../lib/base/environment.ts";
import { createRemoteState } from "../../lib/cosi/remote/client.ts";
import { importState } from "../../lib/cosi/store/backup/import_state.ts";
import { FORMAT } from "../../lib/cosi/store/format.ts";
import { openSqliteStore } from "../../lib/cosi/store/sqlite/store.ts";
import { createChannel } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { endChild } from "../support/child_process.ts";
import { TextLineStream } from "../support/line_stream.ts";
import { freeTcpPort } from "../support/ports.ts";
import { within } from "../support/server_process.ts";
import type { Fleet } from "./failover_fleet.ts";
import { cpuMs } from "./figures.ts";
import { untilAll } from "./fleet_client.ts";
import { HAS_SESSION } from "./fleet_site.ts";

const STEP_MS = 600_000;

const HAS_LOADED = "standby has loaded the state and follows its changes";

/** A server is idle when it uses less than a third of its core for this long, in ms. */
const IDLE_MS = 600;

/** A server process, pinned to the first core. */
export interface Run extends AsyncDisposable {
  readonly pid: number;
  end(signal: Deno.Signal): Promise<unknown>;
  /** Waits until it is an idle standby. */
  untilStandby(): Promise<void>;
  /** Waits until it has a session with every machine and is idle. */
  untilRecovered(): Promise<void>;
}

/** Copies the fleet's state, into etcd if one is given. Returns the keys that configure the copy. */
export async function copyState({ directory, stateKey }: Fleet, etcd?: string): Promise<object> {
  const [path, name] = [`${directory}/state.sqlite`, crypto.randomUUID()];
  const keys = { current: Uint8Array.fromBase64(stateKey) };
  const store = await openSqliteStore({ path, keys });
  const { resources, format = FORMAT } = await store.load();
  const pieces = etcd === undefined ? [] : await Array.fromAsync(resources);
  await store.close();
  if (etcd === undefined) {
    await Deno.copyFile(path, `${path}.${name}`);
    return { sqlite: { path: `${path}.${name}` } };
  }
  const place = { endpoints: [etcd], prefix: `/${name}` };
  await importState({ kind: "etcd", tls: {}, ...place }, keys, pieces.flat(), format);
  return { kind: "etcd", etcd: place };
}

/** Up to 0.2.0, a standby loads the state only when it takes over. */
async function hasColdStandby(program: string): Promise<boolean> {
  const { stdout } = await new Deno.Command(program, { args: ["version"] }).output();
  return /^batuta 0\.[12]\./.test(new TextDecoder().decode(stdout));
}

/** Starts a server without waiting for it. */
export function startRun(fleet: Fleet, program: string, state: object): Run {
  const port = freeTcpPort();
  const config = parseDocument(Deno.readTextFileSync(`${fleet.directory}/batuta.yaml`));
  config.setIn(["api", "bindAddress"], `127.0.0.1:${port}`);
  config.setIn(["api", "directory"], `${fleet.directory}/api`);
  config.set("state", { ...state, key: { env: "BATUTA_STATE_KEY" } });
  const path = `${fleet.directory}/${port}.yaml`;
  Deno.writeTextFileSync(path, String(config));
  const child = new Deno.Command("taskset", {
    args: ["-c", "0", program, "serve", "--config", path],
    // As in the systemd unit. Two executables would evict each other from a shared code cache.
    env: {
      ...SERVER_ENVIRONMENT,
      BATUTA_STATE_KEY: fleet.stateKey,
      DENO_DIR: `${fleet.directory}/cache-${basename(program)}`,
    },
    stdin: "null",
    stdout: "null",
    stderr: "piped",
  }).spawn();
  const lines: string[] = [];
  let hasEnded = false;
  void child.stderr.pipeThrough(new TextDecoderStream()).pipeThrough(new TextLineStream())
    .pipeTo(new WritableStream({ write: (line) => void lines.push(line) }))
    .then(() => hasEnded = true);
  const untilLogged = (text: string): Promise<void> =>
    within(STEP_MS, text, () => {
      if (hasEnded) throw new Error(`The server has ended: ${lines.at(-1)}`);
      return lines.some((line) => line.includes(`"msg":"${text}"`));
    });
  return {
    pid: child.pid,
    end: (signal) => endChild(child, signal),
    untilStandby: async () => {
      await untilLogged(await hasColdStandby(program) ? "on standby" : HAS_LOADED);
      await untilIdle(child.pid);
    },
    untilRecovered: async () => {
      await untilLogged("server started");
      await untilSessions(port, fleet.members);
      await untilIdle(child.pid);
    },
    [Symbol.asyncDispose]: async () => void await endChild(child, "SIGKILL"),
  };
}

async function untilSessions(port: number, count: number): Promise<void> {
  const channel = createChannel({
    dial: (signal) => dialTcp({ hostname: "127.0.0.1", port, signal }),
    authority: `127.0.0.1:${port}`,
  });
  await untilAll(createRemoteState(channel), HAS_SESSION, count, AbortSignal.timeout(STEP_MS))
    .finally(() => channel.close());
}

function untilIdle(pid: number): Promise<void> {
  return within(STEP_MS, "the server is idle", async () => {
    const beforeMs = await cpuMs(pid);
    await systemClock.sleep(IDLE_MS);
    return await cpuMs(pid) - beforeMs < IDLE_MS / 3;
  });
}
