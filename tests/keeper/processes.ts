// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts Keepers and agents as separate processes, so that tests can kill and measure them.
 *
 * @module
 */

import { ok } from "node:assert";
import { endChild } from "../support/child_process.ts";
import { until } from "./agents.ts";
import type { Stack } from "./harness.ts";
import { BATUTA } from "../support/program.ts";

/** Starts a process, which is killed with the stack unless the test ends it earlier. */
export function startProcess(
  stack: Stack,
  [program = "", ...args]: readonly string[],
  env: Record<string, string> = {},
) {
  const child = new Deno.Command(program, {
    args,
    env,
    stdin: "null",
    stdout: "null",
    stderr: "piped",
  }).spawn();
  let [said, hasEnded] = ["", false];
  const read = child.stderr.pipeThrough(new TextDecoderStream()).pipeTo(
    new WritableStream({ write: (text) => void (said += text) }),
  ).then(() => hasEnded = true);
  const end = async (signal: Deno.Signal) =>
    (await Promise.all([endChild(child, signal), read]))[0];
  stack.defer(async () => void await end("SIGKILL"));
  const says = (pattern: RegExp) =>
    until(`${program} says ${pattern}`, () => {
      ok(!hasEnded || pattern.test(said), said);
      return pattern.exec(said);
    });
  return { child, end, says };
}

/** Starts a run through the instance at `url`, which executes it unless another takes it first. */
export async function postRun(
  { token }: Stack,
  url: string,
  path: string,
  body: object,
): Promise<string> {
  const reply = await fetch(`${url}/v1/${path}`, {
    method: "POST",
    headers: { authorization: `Bearer ${token}`, "content-type": "application/json" },
    body: JSON.stringify(body),
  });
  const { apply_id, detail } = await reply.json();
  ok(reply.ok, detail);
  return apply_id;
}

export async function startKeeperProcess(
  stack: Stack,
  kid: string,
  overrides: object,
  program = BATUTA,
) {
  const file = `${stack.folder}/${kid}.yml`;
  // A Keeper that runs from source would build the web interface in the background.
  const ui = program === BATUTA ? { ui: { enabled: false } } : {};
  await Deno.writeTextFile(file, stack.document(kid, { ...ui, ...overrides }));
  const process = startProcess(stack, [...program, "keeper", "run", "--config", file]);
  const [, bootstrap, eventStream, url = ""] = await process.says(
    /":(\d+) :(\d+)".*"(http:[^"]+)","msg":"keeper started/s,
  );
  return {
    ...process,
    url,
    ports: { bootstrap: Number(bootstrap), eventStream: Number(eventStream) },
  };
}
