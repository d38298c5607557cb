// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the executables of plug-ins with the user's own `git`, for the agents of `soulctl`. @module */

import { childEnvironment } from "../../lib/base/child_environment.ts";
import type { PluginRequest, RenderedTask } from "../../proto/gen/soul/keeper_pb.ts";
import { processOf } from "./child_process.ts";

const GIT = { allow_local: true, timeout: 300_000 };

async function open() {
  const { Git } = await import("../../soulstack/keeper/sources/git.ts");
  const { PluginExecutables } = await import(
    "../../soulstack/keeper/sources/plugin_executables.ts"
  );
  const start = (name: string, args: readonly string[], env = {}) =>
    processOf(
      new Deno.Command(name, {
        args: [...args],
        clearEnv: true,
        env: { ...childEnvironment(), ...env },
        stdin: "piped",
        stdout: "piped",
        stderr: "piped",
      }).spawn(),
    );
  return new PluginExecutables(new Git({ start }, GIT));
}

/** All hosts of a run share the executables. */
let opened: ReturnType<typeof open> | undefined;

export async function answerPluginRequest(request: PluginRequest, tasks: readonly RenderedTask[]) {
  return await (await (opened ??= open())).answer(request, tasks);
}
