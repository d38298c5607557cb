// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Executes a `soulctl` subcommand: builds the request from its arguments, prints the reply and
 * returns the exit code.
 *
 * @module
 */

import { codeOf, formatError } from "../../lib/base/errors.ts";
import { sh } from "../../lib/base/shell.ts";
import { listedNames } from "../../lib/base/words.ts";
import type { Value } from "../../lib/lang/template/values.ts";
import { SourceError } from "../../soulstack/destiny/finding.ts";
import { fitsJson, type Json, toJson } from "../../soulstack/destiny/value.ts";
import { readText } from "../input_file.ts";
import { checkedValueOf, readInput, readMapFile, type Typed } from "../soul/input_values.ts";
import { usageError } from "../usage.ts";
import { type Fields, KeeperClient } from "./client.ts";
import { readCredentials } from "./credentials.ts";
import { followRun, printDifferences, watchCommand } from "./follow.ts";
import { followBatch, watchBatchCommand } from "./follow_batch.ts";
import { printLines, printReply } from "./output.ts";
import type { Verb } from "./verb.ts";

/** The request fields, together with the options that control the command itself. */
export interface Given extends Fields {
  readonly config?: string;
  readonly output?: string;
  readonly wait?: true;
  readonly wait_timeout?: number;
  readonly input?: readonly string[];
  readonly input_file?: readonly string[];
  readonly reset?: readonly string[];
}

/** A subcommand without its help. */
type Request = Omit<Verb, "usage" | "about">;

function exactJson(value: Value): Json {
  if (fitsJson(value)) return toJson(value);
  throw usageError("A number in the input is above 2^53 or not finite: pass it as a string");
}

async function gather(
  client: KeeperClient,
  verb: Request,
  { input = [], input_file = [], reset = [], ...given }: Given,
): Promise<Fields> {
  const fields = Object.fromEntries(
    Object.entries(given).map(([name, value]) => {
      if (name === "cloud_init_file") return ["cloud_init", readText(String(value))];
      if (name.endsWith("_file")) {
        return [
          name.replace(/_file$/, ""),
          exactJson(checkedValueOf(readMapFile(String(value))) ?? {}),
        ];
      }
      return [verb.rename?.[name] ?? name, value];
    }),
  );
  if (verb.contract === undefined) return fields;
  // If the operator may not read the input schema, values stay strings and the Keeper validates
  // them.
  const contract = input.length > 0 && await verb.contract(client, fields).catch((error) => {
    if (codeOf(error) === "unavailable") throw error;
  });
  return {
    ...fields,
    input: exactJson(
      readInput(
        new Map(Object.entries<Typed>({ ...contract as object })),
        input_file,
        input,
        reset,
      ),
    ),
  };
}

function printDrift(report: Fields, format: string): number {
  const hosts = report.hosts as (Fields & { tasks: Fields[] })[];
  if (format === "table") printDifferences(hosts.flatMap(({ tasks }) => tasks));
  const items = hosts.map((host) =>
    host.status === "unsupported" ? { ...host, status: "unchecked" } : host
  );
  printReply(format === "table" ? { items } : report, format, "sid status error");
  const has = (status: string) => hosts.some((host) => host.status === status);
  if (format === "table" && has("drifted")) {
    const name = String(report.incarnation);
    printLines(`Repair it with: ${sh`soulctl incarnation run ${name} converge`}`);
  }
  return has("failed") ? 1 : has("drifted") ? 3 : has("unsupported") ? 4 : 0;
}

function warnAboutLeftOutHosts({ incarnation, left_out_hosts: sids }: Fields): void {
  if (typeof incarnation !== "string" || !Array.isArray(sids) || sids.length === 0) return;
  const command = sh`soulctl incarnation hosts ${incarnation} follow`;
  console.error(
    `warning: these hosts have the covens of "${incarnation}", but are left out: ${
      listedNames(sids)
    }. To include all that have connected once: ${command}`,
  );
}

async function follow(
  client: KeeperClient,
  reply: Fields,
  format: string,
  timeoutMs?: number,
): Promise<number> {
  const signal = timeoutMs ? AbortSignal.timeout(timeoutMs) : new AbortController().signal;
  if (reply.voyage_id) return await followBatch(client, reply.voyage_id, format, signal);
  try {
    return await followRun(client, reply, format, signal) ? 0 : 1;
  } catch (cause) {
    throw new Error(`Cannot get the result of run ${reply.apply_id}`, { cause });
  }
}

/** Runs the subcommand and returns its exit code. */
export async function executeVerb(
  verb: Request,
  { config, output = "table", wait, wait_timeout, ...given }: Given,
): Promise<number> {
  const client = new KeeperClient(readCredentials(config));
  try {
    const [{ ask, options, follows }, fields] = [verb, await gather(client, verb, given)];
    const isPaged = options?.some(({ long }) => long === "--limit") && !follows;
    const reply: Fields = await (typeof ask !== "string"
      ? ask(client, fields)
      : isPaged
      ? client.list(ask, fields)
      : client.ask(ask, fields));
    warnAboutLeftOutHosts(reply);
    if ("checked_at" in reply) {
      return printDrift(reply, output);
    }
    const { apply_id, voyage_id, incarnation } = reply;
    if (follows && (apply_id || voyage_id)) {
      if (follows === "always" || wait || wait_timeout || fields.dry_run) {
        return await follow(client, reply, output, wait_timeout);
      }
      if (output === "table") {
        const command = voyage_id
          ? watchBatchCommand(voyage_id)
          : watchCommand(incarnation, apply_id);
        printLines(`Started; follow it with: ${command}`);
        return 0;
      }
    } else if (verb.withoutRun) {
      console.error(verb.withoutRun);
    }
    for (const name of output === "table" ? verb.hides ?? [] : []) {
      delete reply[name];
    }
    printReply(reply, output, verb.columns);
    return 0;
  } catch (error) {
    throw error instanceof SourceError || codeOf(error) === "invalidArgument"
      ? usageError(formatError(error))
      : error;
  } finally {
    client.close();
  }
}
