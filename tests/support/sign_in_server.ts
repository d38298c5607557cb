// SPDX-License-Identifier: AGPL-3.0-or-later

/** A whole server with TLS and accounts, and programs that log in to it. @module */

import { endChild } from "./child_process.ts";
import { type Secured, startSecured } from "./secured_server.ts";
import { BATUTA } from "./program.ts";

const DEADLINE_MS = 180_000;

/** The first Admin of tests. */
export const ANN = "ann@example.org";

/** Creates a temporary directory that `cleanup` removes. */
export async function makeHome(cleanup: AsyncDisposableStack): Promise<string> {
  return cleanup.adopt(await Deno.makeTempDir(), (path) => Deno.remove(path, { recursive: true }));
}

/** Starts the server in this process, with a self-signed CA in `home`. */
export async function startWithTls(
  cleanup: AsyncDisposableStack,
  auth: object = {},
  document: object = {},
): Promise<Secured & { readonly home: string; readonly link: string }> {
  const home = await makeHome(cleanup);
  const api = { bindAddress: "127.0.0.1:0", directory: `${home}/api` };
  const server = cleanup.use(
    await startSecured({ ...document, api, auth: { enabled: true, ...auth } }),
  );
  return { ...server, home, link: server.adminLink?.reveal() ?? "" };
}

/** A running child process. */
export interface Program {
  /** Waits until stdout or stderr matches the pattern, and returns the match. */
  prints(pattern: RegExp): Promise<string>;
  readonly ended: Promise<{ readonly code: number; readonly out: string; readonly errors: string }>;
  stop(): Program["ended"];
  signal(name: Deno.Signal): void;
}

/** Starts a program that `cleanup` stops. */
export function startProgram(
  cleanup: AsyncDisposableStack,
  [program = "", ...args]: readonly string[],
  env: Record<string, string>,
  deadlineMs = DEADLINE_MS,
): Program {
  const child = new Deno.Command(program, {
    args,
    env: { BROWSER: "echo", ...env },
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
    signal: AbortSignal.timeout(deadlineMs),
  }).spawn();
  const texts = { out: "", errors: "" };
  let more = Promise.withResolvers<undefined>();
  const read = async (name: keyof typeof texts, stream: typeof child.stdout): Promise<void> => {
    for await (const text of stream.pipeThrough(new TextDecoderStream())) {
      texts[name] += text;
      more.resolve(undefined);
      more = Promise.withResolvers();
    }
  };
  const ended = Promise.all([child.status, read("out", child.stdout), read("errors", child.stderr)])
    .then(([{ code }]) => ({ code, ...texts }));
  const stop = () => endChild(child).then(() => ended);
  cleanup.defer(async () => void await stop());
  return {
    ended,
    stop,
    signal: (name) => child.kill(name),
    async prints(pattern) {
      for (let end;; end = await Promise.race([more.promise, ended])) {
        const found = pattern.exec(texts.out) ?? pattern.exec(texts.errors);
        if (found !== null) return found[0];
        if (end !== undefined) throw new Error(`${pattern} is not in ${JSON.stringify(end)}`);
      }
    },
  };
}

/** Returns a function that runs `batuta` as a user whose logins are stored in `home`. */
export function batutaIn(
  cleanup: AsyncDisposableStack,
  home: string,
  env: Record<string, string> = {},
) {
  return (...args: string[]): Program =>
    startProgram(cleanup, [...BATUTA, ...args], {
      XDG_CONFIG_HOME: home,
      ...env,
    });
}

/** Matches the URL at which a user confirms a program's login. */
export const CONFIRM_URL = /https:\S+confirm=[\w-]{43}/;
