// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs a task with a plug-in module: `Validate`, and then `Apply`, or `Plan` in a dry run. @module */

import { dirname } from "node:path";
import { CodedError, formatError } from "../../../lib/base/errors.ts";
import type { RenderedTask } from "../../../proto/gen/soul/keeper_pb.ts";
import { type ModuleEvent, SoulModule } from "../../../proto/gen/soul/plugin_pb.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { replaceFile } from "../host/disk.ts";
import { failure, unpredictable } from "../host/failure.ts";
import { type Host, pluginFolderOf } from "../host/host.ts";
import type { Plan } from "../host/plan.ts";
import { callPlugin, type PluginProcess, verifyPlugin } from "../host/plugin.ts";
import { networkEnvironment, signalGroup, startProgram } from "../host/programs.ts";

const STDERR_LENGTH = 4096;
/** How long to read standard error after the exit. A daemon that was started may keep it open. */
const LINGER_MS = 500;

function start(path: string, env: Readonly<Record<string, string>>): PluginProcess {
  const child = startProgram([path], { env: { ...networkEnvironment(), ...env } });
  const closing = new AbortController();
  let stderr = "";
  const reading = child.stderr.pipeThrough(new TextDecoderStream()).pipeTo(
    new WritableStream({ write: (text) => void (stderr = (stderr + text).slice(-STDERR_LENGTH)) }),
    { signal: closing.signal },
  ).catch(() => {});
  return {
    stdout: child.stdout.pipeThrough(new TransformStream(), { signal: closing.signal }),
    kill(signal) {
      try {
        if (signal === "SIGKILL") signalGroup(child, signal);
        else child.kill(signal);
      } catch {
        // The plug-in has already exited.
      }
    },
    exit: child.status.then(async ({ code }) => {
      const timer = setTimeout(() => closing.abort(), LINGER_MS);
      await reading;
      clearTimeout(timer);
      closing.abort();
      return { code, stderr };
    }),
  };
}

/** Returns the stored executable with a digest. It is the agent's own file, so a dry run gets it too. */
async function obtain(sha256: string, host: Host): Promise<string> {
  const { download, signal } = host;
  if (!/^[\da-f]{64}$/.test(sha256) || download === undefined) {
    throw failure("plugin_missing", `Cannot download a plug-in with the digest "${sha256}"`);
  }
  const path = `${pluginFolderOf(host)}/${sha256}`;
  if (await verifyPlugin({ path, sha256 }).then(() => true, () => false)) return path;
  Deno.mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  await replaceFile(path, download(sha256, signal), { mode: 0o700 }, {
    check: (file) => verifyPlugin({ path: file, sha256 }),
  });
  return path;
}

/** A plug-in cannot separate its decision from its change, so this function also applies the task. */
export async function runPluginTask(
  { module, params = {}, plugin }: RenderedTask,
  host: Host,
): Promise<Plan> {
  const [{ signal, isDryRun, memory }, { sha256 = "" } = {}] = [host, plugin];
  const path = plugin?.source ? await obtain(sha256, host) : plugin?.path ?? "";
  if (isDryRun) {
    await verifyPlugin({ path, sha256 }).catch((error) => {
      throw unpredictable(
        `This task fails unless an earlier task installs its plug-in: ${formatError(error)}`,
      );
    });
  }
  const request = { state: module.split(".")[2] ?? "", params };
  const { errors, last } = await callPlugin(
    { kind: "soul_module", path, sha256, signal, start: (env) => start(path, env) },
    async (channel) => {
      const client = createClient(SoulModule, channel);
      const { ok, errors } = await client.validate(request, { signal });
      if (!ok) return { errors: errors.join("; ") || "no reason given" };
      let last: ModuleEvent | undefined;
      for await (last of client[isDryRun ? "plan" : "apply"](request, { signal }));
      return { last };
    },
  );
  if (errors !== undefined) {
    throw new CodedError(
      "invalidArgument",
      `Module "${module}" refuses its parameters: ${errors}`,
      {
        details: { what: "invalid_params" },
      },
    );
  }
  if (last === undefined) {
    throw isDryRun
      ? unpredictable(`Module "${module}" does not support dry runs`)
      : failure("plugin_failed", `Module "${module}" ended without a result`);
  }
  // The task's status must not be overwritten by output fields with the same names.
  const { changed: _c, failed: _f, skipped: _s, timed_out: _t, ...result } = last.output ?? {};
  if (isDryRun && last.changed) memory.unforeseenTask = module;
  return {
    steps: last.changed ? [{ summary: last.message || `apply ${module}`, act: () => {} }] : [],
    result,
    failure: last.failed
      ? failure("failed", last.message || `Module "${module}" failed`)
      : undefined,
  };
}
