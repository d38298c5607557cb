// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl doctor`: prints the server's findings. @module */

import { oneLine } from "../../../base/words.ts";
import { type Diagnosis, ViewService } from "../../../proto/gen/batuta/view_pb.ts";
import { createClient } from "../../../rpc/client.ts";
import { writeOutput } from "../../output_write.ts";
import { type ConnectOptions, withState } from "../connect.ts";

/** Sets the exit code to 1 if a finding is serious. */
export async function runDoctor(
  options: ConnectOptions & { readonly output: string },
): Promise<void> {
  const diagnosis = await withState(
    options,
    (_state, channel) => createClient(ViewService, channel).diagnose({}),
  );
  writeOutput(`${options.output === "json" ? renderJson(diagnosis) : renderText(diagnosis)}\n`);
  if (diagnosis.findings.some(({ isSerious }) => isSerious)) Deno.exitCode = 1;
}

function renderJson({ findings, skipped }: Diagnosis): string {
  const rows = findings.map(({ code, isSerious, cluster, message, nextStep, commands }) => (
    { code, severity: isSerious ? "serious" : "warning", cluster, message, nextStep, commands }
  ));
  return JSON.stringify({ findings: rows, skipped }, undefined, 2);
}

function renderText({ findings, skipped }: Diagnosis): string {
  const serious = findings.filter(({ isSerious }) => isSerious).length;
  return [
    ...findings.flatMap(({ code, isSerious, cluster, message, nextStep, commands }) => [
      `${isSerious ? "SERIOUS" : "warning"}  ${cluster ? `cluster ${cluster}` : "server"}: ${
        oneLine(message)
      } (${code})`,
      `         ${oneLine(nextStep)}`,
      ...commands.map((command) => `         $ ${oneLine(command)}`),
      "",
    ]),
    ...skipped.length > 0 ? [`Not checked with your role: ${skipped.join("; ")}`] : [],
    findings.length === 0
      ? "No findings"
      : `Findings: ${findings.length}, of which ${serious} serious`,
  ].join("\n");
}
