// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds the stored result of an errand from the agent's reply, with secrets masked. @module */

import { fromBinary, type JsonObject } from "@bufbuild/protobuf";
import { codeOf } from "../../../lib/base/errors.ts";
import { TaskEventSchema, TaskStatus } from "../../../proto/gen/soul/keeper_pb.ts";
import { isCut, STREAMS, tailOf } from "../../destiny/modules/output_streams.ts";
import { END, nameOf } from "../ledger/ledger.ts";
import type { Seal } from "../ledger/seal.ts";
import { mask } from "../../destiny/mask.ts";
import type { StoredRunSpec } from "./run_spec.ts";
import type { Queries } from "../store/database.ts";
import { readHostSecrets } from "../store/known_secrets.ts";
import { mapTexts } from "../store/records.ts";
import type { RunRow } from "../store/runs.ts";
import { maskerOf } from "../errands/output_mask.ts";

export type ErrandResult = JsonObject & { readonly error_message?: string };

/** An agent may send any value, and a stored result must always fit the API's schema. */
function countOf(value: unknown): number {
  return Math.trunc(Number(value)) | 0;
}

function resultOf(body: Uint8Array, hide: (text: string) => string): ErrandResult {
  const event = fromBinary(TaskEventSchema, body);
  const fields = event.registerData ?? {};
  const { stdout, stderr, exit_code } = fields;
  const tail = STREAMS.map((stream) => tailOf(fields, stream)).filter(Boolean).join("\n");
  const error = event.error?.message ??
    (exit_code ? `The command exited with code ${exit_code}` : undefined);
  return {
    changed: event.status === TaskStatus.CHANGED,
    timed_out: event.status === TaskStatus.TIMED_OUT,
    notes: [
      ...exit_code === undefined ? event.changes : [],
      ...event.warnings.map((warning) => `warning: ${warning}`),
      ...event.unpredictable ? [event.unpredictable] : [],
    ].map(hide),
    diff: hide(event.diff),
    duration_ms: countOf(event.durationMs),
    ...error !== undefined && { error_message: hide(error) },
    ...exit_code !== undefined && { exit_code: countOf(exit_code) },
    ...(exit_code ?? stdout) === undefined
      ? { output: mapTexts(mask(fields) as JsonObject, hide) }
      : {
        stdout: hide(String(stdout ?? "")),
        stderr: hide(String(stderr ?? "")),
        stdout_truncated: isCut(fields, "stdout"),
        stderr_truncated: isCut(fields, "stderr"),
        ...tail !== "" && { output_tail: hide(tail) },
      },
  };
}

/** Call before the run's requests are deleted. Returns `undefined` if the host has not replied. */
export async function readErrandResult(
  sql: Queries,
  seal: Seal,
  { apply_id: run, sealed_order }: RunRow,
): Promise<ErrandResult | undefined> {
  const [answer] = await sql`
    select sid, passage, place, sealed_body from run_answers
    where run = ${run} order by place desc limit 1`;
  if (answer === undefined) return undefined;
  try {
    const { errand } = seal.openJson<StoredRunSpec>(`${run} order`, sealed_order);
    const name = nameOf({ run, sid: answer.sid, passage: answer.passage });
    const body = seal.open(name, answer.sealed_body);
    if (answer.place === END || errand === undefined) {
      return { error_message: `No result: ${body.toString() || "the agent did not answer"}` };
    }
    return resultOf(body, maskerOf(errand, await readHostSecrets(sql, seal, answer.sid)));
  } catch (error) {
    // The run must end even if its rows cannot be decrypted. Its own error says so.
    if (codeOf(error) === "dataLoss") return undefined;
    throw error;
  }
}
