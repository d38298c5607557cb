// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster move`. @module */

import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { oneLine } from "../../../lib/base/words.ts";
import { findResource, findResources } from "../../../lib/cosi/typed.ts";
import {
  AdvanceMoveRequest_Step as Step,
  ClusterMoveSpec_Phase as Phase,
} from "../../../proto/gen/batuta/move_pb.ts";
import { isDetaching } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { SiderolinkAPIConfig } from "../../../resources/link/join_config.ts";
import { writeOutput } from "../../output_write.ts";
import { usageError } from "../../usage.ts";
import { type AdoptingServer, refuseDuringAdoption } from "../adoption/server.ts";
import { getCluster } from "../cluster/list.ts";
import { confirm, type ConfirmOptions } from "../confirm.ts";
import { type ConnectOptions, withContextState, withState } from "../connect.ts";
import { readTimeout } from "../usage.ts";
import { abortMove, advance, executeMove, findMove, type Servers, transfer } from "./steps.ts";

/** The options of the command. */
export interface MoveOptions extends ConnectOptions, ConfirmOptions {
  readonly to?: string;
  readonly dryRun?: boolean;
  readonly abort?: boolean;
  readonly abandon?: boolean;
  readonly timeout: string;
}

/** Asks, and then runs `work`. The time at the prompt does not count against --timeout. */
async function carryOut(
  servers: Servers,
  question: string,
  options: MoveOptions,
  work: (servers: Servers) => Promise<void>,
): Promise<void> {
  await confirm({ question }, options);
  const untilMs = Date.now() + readTimeout(options.timeout);
  try {
    await work({
      ...servers,
      source: { ...servers.source, untilMs },
      target: { ...servers.target, untilMs },
    });
  } catch (cause) {
    const code = codeOf(cause);
    if (code === undefined) throw cause;
    const message = options.abort
      ? "Cannot finish the abort"
      : "Cannot finish the move (repeat the command to continue, or add --abort)";
    throw new CodedError(code, message, { cause });
  }
}

/** After an abandoned move, the target has the cluster but does not manage it. */
async function requireManaged({ state }: AdoptingServer, name: string, to: string): Promise<void> {
  if (!isDetaching((await findResource(state, Cluster, name))?.metadata)) return;
  throw new CodedError(
    "failedPrecondition",
    `Cluster "${name}" is on ${to}, but still locked; if no other server has it, run "${sh`batuta ctl cluster unlock ${name} --context ${to}`}"`,
  );
}

/** Checks both servers, and moves the cluster or aborts its move. */
export async function moveCluster(
  source: AdoptingServer,
  target: AdoptingServer,
  name: string,
  options: MoveOptions,
): Promise<void> {
  const [{ say }, { to = "" }] = [source, options];
  const refusal = (why: string) =>
    new CodedError("failedPrecondition", `Cannot move cluster "${name}": ${why}`);
  const [api] = await findResources(target.state, SiderolinkAPIConfig);
  if (api === undefined) throw refusal(`the server of context "${to}" has no machine API`);
  const servers = { source, target, targetUrl: api.spec.machineApiAdvertisedUrl };
  const begun = await findMove(source, name);
  if (begun && begun.record.peer !== servers.targetUrl) {
    throw refusal(
      `its unfinished move involves the server at ${begun.record.peer}, not ${servers.targetUrl}`,
    );
  }
  if (!begun && await findMove(target, name)) {
    throw refusal(
      `context "${to}" has an unfinished move of it that this server does not know; check --context, or use --abandon there`,
    );
  }
  if (options.abort) {
    if (!begun) return say(`cluster ${await getCluster(source.state, name)} is not moving`);
    await carryOut(
      servers,
      `Abort the move of cluster ${name}?`,
      options,
      (all) => abortMove(all, begun),
    );
    return say(`the move is aborted, and cluster ${name} is unlocked`);
  }
  if (!begun && !await findResource(source.state, Cluster, name)) {
    if (await findResource(target.state, Cluster, name)) {
      await requireManaged(target, name, to);
      return say(`cluster ${name} is already on ${to}`);
    }
    await getCluster(source.state, name);
  }
  if (begun) say("an earlier command has begun this move");
  else if (!options.dryRun) await refuseDuringAdoption(source, "move", name);
  if (begun?.record.phase !== Phase.SENT) {
    for (const note of (await transfer(servers, name, true)).notes) say(`note: ${note}`);
  }
  if (options.dryRun) return say("Dry run: the cluster can move; nothing was changed");
  await carryOut(
    servers,
    `Move cluster ${name} to ${to}?`,
    options,
    (all) => executeMove(all, name),
  );
  await requireManaged(target, name, to);
  say(
    `cluster ${name} is on ${to}; for kubectl, run "${sh`batuta ctl kubeconfig ${name} --context ${to}`}"`,
  );
}

async function abandon(server: AdoptingServer, name: string, options: MoveOptions): Promise<void> {
  const move = await findMove(server, name);
  if (move === undefined) {
    return server.say(`cluster ${await getCluster(server.state, name)} is not moving`);
  }
  await confirm({
    question: `Abandon the move of cluster ${name}, and leave its machines where they are?`,
    name,
  }, options);
  await advance(server, move, Step.FORGET);
  server.say(
    `the move is abandoned; unlock the cluster only if the server at ${move.record.peer} no longer has it`,
  );
}

/** Checks the options, connects to both servers and moves the cluster. */
export async function runClusterMove(word: string, options: MoveOptions): Promise<void> {
  const untilMs = Date.now() + readTimeout(options.timeout);
  const [name, to] = [word.trim(), options.to?.trim() ?? ""];
  if (to === "" && !options.abandon) {
    throw usageError(
      '--to must name the context of the target server; see "batuta ctl context list"',
    );
  }
  // A closed pipe must not interrupt a move.
  const say = (line: string) => writeOutput(`${oneLine(line)}\n`, () => {});
  const onSource = (work: (source: AdoptingServer) => Promise<void>) =>
    withState(options, (state, channel) => work({ state, channel, say, untilMs }));
  if (options.abandon) return await onSource((server) => abandon(server, name, options));
  await withContextState(to, async (state, channel) => {
    // Later errors would not say which of the two servers refuses the login.
    await state.list(SiderolinkAPIConfig).catch((cause) => {
      const message = `Cannot use context "${to}", which needs a saved login`;
      throw new CodedError(codeOf(cause) ?? "unknown", message, { cause });
    });
    await onSource((source) =>
      moveCluster(source, { ...source, state, channel }, name, { ...options, to })
    );
  });
}
