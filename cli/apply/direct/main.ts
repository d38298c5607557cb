// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs `batuta apply` in this process, over direct connections to the nodes. @module */

import { hostname } from "node:os";
import process from "node:process";
import { systemClock } from "../../../lib/base/clock.ts";
import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { findMs } from "../../../resources/maintenance/timings.ts";
import { readProposal } from "../../check/change/proposal.ts";
import { readKubernetesAccess } from "../../check/kubeconfig.ts";
import { NODE_ANSWER_MS } from "../../check/live_cluster.ts";
import { type AccessOptions, type ClusterAccess, readAccess } from "../../ctl/adoption/access.ts";
import { confirm } from "../../ctl/confirm.ts";
import { createRedrawing } from "../../ctl/output/redraw.ts";
import { defaultTalosconfigPath } from "../../ctl/talosconfig/default_path.ts";
import { readText } from "../../input_file.ts";
import { writeOutput } from "../../output_write.ts";
import { findTerminal } from "../../terminal.ts";
import { usageError } from "../../usage.ts";
import { APPLY_EXIT } from "../ending.ts";
import type { ApplyOptions, ApplyPorts, ApplyTerminal } from "../ports.ts";
import { applyFiles } from "../run.ts";
import { createInspector } from "./inspect.ts";

/** The options of the command. */
interface CommandOptions
  extends AccessOptions, Omit<ApplyOptions, "proposal" | "settings" | "watchMs"> {
  readonly config: readonly string[];
  readonly kubeconfig?: string;
  readonly settings?: string;
  readonly watch?: string;
}

/** CI ends a job with SIGINT or SIGTERM, and a closed terminal sends SIGHUP. */
const SIGNALS: readonly Deno.Signal[] = Deno.build.os === "windows"
  ? ["SIGINT"]
  : ["SIGINT", "SIGTERM", "SIGHUP"];

function onInterrupt(listener: () => void): Disposable {
  for (const name of SIGNALS) Deno.addSignalListener(name, listener);
  return {
    [Symbol.dispose]: () => SIGNALS.forEach((name) => Deno.removeSignalListener(name, listener)),
  };
}

function openTerminal(): ApplyTerminal {
  return {
    // A reader that has gone, such as `head`, must neither end a rollout nor make it a success.
    print: (text) => writeOutput(`${text}\n`, () => {}),
    ...findTerminal() && {
      confirm: (question: string) =>
        confirm({ question }, {}).then(() => true, (error) => {
          if (codeOf(error) !== "cancelled") throw error;
          return false;
        }),
    },
    ...Deno.stdout.isTerminal() && { startRedrawing: createRedrawing },
  };
}

async function readClusterAccess(options: CommandOptions): Promise<ClusterAccess> {
  const kubeconfig = options.kubeconfig === undefined
    ? undefined
    : await readKubernetesAccess(options.kubeconfig);
  if (kubeconfig?.tls.insecure) {
    throw new CodedError(
      "invalidArgument",
      `Cannot use "${options.kubeconfig}": it has insecure-skip-tls-verify; give it the cluster's CA`,
    );
  }
  const talosconfig = options.talosconfig ?? defaultTalosconfigPath("--talosconfig");
  const access = await readAccess({ ...options, talosconfig }, Date.now());
  return { ...access, kubeconfig, reading: { answerMs: NODE_ANSWER_MS } };
}

async function applyDirectly(options: CommandOptions): Promise<number> {
  const watchMs = options.watch === undefined ? 0 : findMs(options.watch.trim().toLowerCase());
  if (watchMs === undefined || watchMs < 0) {
    throw usageError(`--watch must be a duration such as 10m: got "${options.watch}"`);
  }
  const proposal = await readProposal({ config: options.config });
  if (proposal === undefined) throw usageError("Pass the rendered files with --config");
  const file = options.settings;
  const settings = file === undefined ? undefined : { file, text: readText(file) };
  const access = await readClusterAccess(options);
  using inspector = createInspector(access);
  const ports: ApplyPorts = {
    clock: systemClock,
    // The containers of CI may all have the same host name and process ID.
    identity: `${hostname()}/${process.pid}/${crypto.randomUUID().slice(0, 8)}`,
    terminal: openTerminal(),
    onInterrupt,
    inspect: inspector.inspect,
    connect: async (nodes, cleanup) =>
      (await import("./connect.ts")).connect(nodes, access, inspector.net, cleanup),
  };
  return await applyFiles({ ...options, proposal, settings, watchMs }, ports);
}

/** Ends the process, because a question or a call to a dead node may still be open. */
export async function runApply(options: CommandOptions): Promise<void> {
  Deno.exit(
    await applyDirectly(options).catch((error) => {
      if (codeOf(error) === undefined) throw error;
      console.error(`batuta: ${formatError(error)}`);
      return APPLY_EXIT.impossible;
    }),
  );
}
