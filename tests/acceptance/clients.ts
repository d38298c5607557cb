// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the public clients (`batuta ctl`, `kubectl`, `talosctl`) as child processes. @module */

import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { systemClock } from "../../lib/base/clock.ts";
import { formatError } from "../../lib/base/errors.ts";
import type { Options } from "./options.ts";

const MAIN = fileURLToPath(new URL("../../main.ts", import.meta.url));

const POLL_INTERVAL_MS = { first: 500, last: 5000 };

/** Runs a client and returns its standard output. Throws, with all `output`, unless it exits with 0. */
export type Client = (args: readonly string[], input?: string) => Promise<string>;

/** A resource as `ctl get -o json` prints it. */
export interface Resource<Spec> {
  readonly metadata: { readonly id: string; readonly annotations?: Record<string, string> };
  readonly spec: Spec;
}

/** The clients of one run. Their configuration files are in a temporary folder. */
export interface Clients {
  readonly ctl: Client;
  readonly kubectl: Client;
  readonly talosctl: Client;
  readonly kubeconfig: string;
  readonly talosconfig: string;
  get<Spec>(type: string, ...args: readonly string[]): Promise<Resource<Spec>[]>;
  /** Repeats `check` until it stops throwing; after the timeout, fails with its last error. */
  eventually<T>(goal: string, check: () => Promise<T>): Promise<T>;
}

/** The part that needs no server. */
export type KubernetesClients = Pick<Clients, "kubectl" | "kubeconfig" | "eventually">;

/** Shows a login link at once, because the client waits for it, and a host may have no browser. */
async function readErrors(name: string, stderr: ReadableStream<BufferSource>): Promise<string> {
  let errors = "";
  let isShown = false;
  for await (const text of stderr.pipeThrough(new TextDecoderStream())) {
    errors += text;
    const link = isShown ? undefined : /https:\S+[?&]confirm=\S+(?=\s)/.exec(errors)?.[0];
    if (link === undefined) continue;
    console.log(`${name} waits for a login. Open ${link}`);
    isShown = true;
  }
  return errors;
}

/** Creates a client from a program and its first arguments. */
export function createClient(
  name: string,
  command: readonly string[],
  signal: () => AbortSignal,
): Client {
  const [program = name, ...leading] = command;
  return async (args, input = "") => {
    const child = new Deno.Command(program, {
      args: [...leading, ...args],
      env: { NO_COLOR: "1", DENO_NO_UPDATE_CHECK: "1" },
      stdin: "piped",
      stdout: "piped",
      stderr: "piped",
      signal: signal(),
    }).spawn();
    // A client that exits early closes the pipe; its exit code tells why.
    const writing = new Blob([input]).stream().pipeTo(child.stdin).catch(() => {});
    const [{ code }, output, errors] = await Promise.all([
      child.status,
      new Response(child.stdout).text(),
      readErrors(name, child.stderr),
      writing,
    ]);
    if (code === 0) return output;
    const tail = `${output}${errors}`.trim().split("\n").slice(-40).join("\n");
    const error = new Error(`"${name} ${args.join(" ")}" exited with ${code}:\n${tail}`);
    throw Object.assign(error, { output: `${output}${errors}` });
  };
}

/** Creates the clients; `stop` ends their processes and waits. */
export function createClients(options: Options, folder: string, stop: AbortSignal): Clients {
  const signal = (): AbortSignal => AbortSignal.any([stop, AbortSignal.timeout(options.timeoutMs)]);
  const [kubeconfig, talosconfig] = [join(folder, "kubeconfig"), join(folder, "talosconfig")];
  const ctl = createClient("batuta ctl", [
    ...(options.batuta === undefined
      ? [Deno.execPath(), "run", "--quiet", "--allow-all", MAIN]
      : [options.batuta]),
    ...["ctl", "--endpoint", options.endpoint],
    ...(options.ca === undefined ? [] : ["--ca", options.ca]),
  ], signal);
  const kubectl = ["kubectl", `--kubeconfig=${kubeconfig}`, `--cache-dir=${folder}/cache`];
  return {
    ctl,
    kubectl: createClient("kubectl", kubectl, signal),
    talosctl: createClient("talosctl", ["talosctl", `--talosconfig=${talosconfig}`], signal),
    kubeconfig,
    talosconfig,
    get: async (type, ...args) => JSON.parse(await ctl(["get", type, ...args, "-o", "json"])),
    async eventually(goal, check) {
      const deadlineMs = performance.now() + options.timeoutMs;
      for (let intervalMs = POLL_INTERVAL_MS.first;; intervalMs *= 2) {
        try {
          return await check();
        } catch (error) {
          stop.throwIfAborted();
          if (performance.now() > deadlineMs) {
            throw new Error(`Timed out waiting until ${goal}: ${formatError(error)}`);
          }
        }
        await systemClock.sleep(Math.min(intervalMs, POLL_INTERVAL_MS.last), stop);
      }
    },
  };
}
