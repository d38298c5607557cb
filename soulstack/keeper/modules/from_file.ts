// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the `core.vault` tasks of a scenario without a Keeper, on the file of `--secrets`. @module */

import { create, type JsonObject } from "@bufbuild/protobuf";
import {
  type ApplyRequest,
  ApplyRequestSchema,
  OsFactsSchema,
  type TaskEvent,
} from "../../../proto/gen/soul/keeper_pb.ts";
import { Findings, startOf } from "../../destiny/finding.ts";
import type { Secrets } from "../../destiny/secrets.ts";
import { type Json, toJson } from "../../destiny/value.ts";
import { applyRequest } from "../../soul/apply_request.ts";
import { failure } from "../../soul/host/failure.ts";
import { RunMemory } from "../../soul/host/host.ts";

interface Params {
  readonly path: string;
  readonly fields?: readonly string[];
  readonly targets: readonly ({ path?: string; field?: string } | null)[];
}

function resultOf(module: string, { path, fields, targets }: Params, secrets: Secrets): JsonObject {
  const read = (reference: string): Json => {
    const value = new Findings().attempt(() => secrets.resolve(reference, startOf("")));
    if (value !== undefined) return toJson(value);
    throw failure(
      "secret_missing",
      `There is no secret "${reference}", and only a Keeper generates secrets: add it to the file of --secrets`,
    );
  };
  if (module === "core.vault.kv-present") {
    for (const target of targets) read(`${target?.path}#${target?.field ?? "password"}`);
    return { generated: [] };
  }
  if (module !== "core.vault.kv-read") return {};
  const names = [...fields ?? Object.keys(read(path) ?? {})].sort();
  const data = Object.fromEntries(names.map((name) => [name, read(`${path}#${name}`)]));
  return { path, fields: names, data };
}

export async function runKeeperTasks(
  request: Pick<ApplyRequest, "passage" | "dryRun" | "tasks">,
  secrets: Secrets,
  signal: AbortSignal,
  onEvent: (event: TaskEvent) => void,
): Promise<void> {
  await applyRequest(create(ApplyRequestSchema, request), {
    signal,
    os: create(OsFactsSchema),
    isDryRun: request.dryRun,
    request: String(request.passage),
    memory: new RunMemory(),
    findPlanner: (module) =>
      Promise.resolve((params) => ({
        steps: [],
        result: resultOf(module, params as Params, secrets),
      })),
  }, onEvent);
}
