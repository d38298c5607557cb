// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl doctor`: prints the server's findings. @module */

import { listedNames, oneLine } from "../../../lib/base/words.ts";
import { type Diagnosis, ViewService } from "../../../proto/gen/batuta/view_pb.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { INDEPENDENCE_LABEL } from "../../../resources/risk/independence.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { print } from "../output/print.ts";
import type { OutputOptions } from "../output/formats.ts";
import { dataOfRemedy, fieldLines, remedyLines } from "../../../resources/reasons/problem_text.ts";

const MAX_NAMED_CLUSTERS = 10;

/** Sets the exit code to 1 if a finding is serious. */
export async function runDoctor(
  options: ConnectOptions & OutputOptions,
): Promise<void> {
  const diagnosis = await withState(
    options,
    (_state, channel) => createClient(ViewService, channel).diagnose({}),
  );
  print(options.output, dataOf(diagnosis), () => `${renderText(diagnosis)}\n`);
  if (diagnosis.findings.some(({ isSerious }) => isSerious)) Deno.exitCode = 1;
}

function dataOf({ findings, skipped, bootsWithoutServer }: Diagnosis) {
  const rows = findings.map((
    { code, isSerious, cluster, message, nextStep, commands, remedies },
  ) => (
    {
      code,
      severity: isSerious ? "serious" : "warning",
      cluster,
      message,
      nextStep,
      commands,
      remedies: remedies.map(dataOfRemedy),
    }
  ));
  return { findings: rows, skipped, bootsWithoutServer };
}

function renderVerdicts(verdicts: Diagnosis["bootsWithoutServer"]): string[] {
  return ["yes", "no", "unknown"].flatMap((verdict) => {
    const clusters = Object.keys(verdicts).filter((id) => verdicts[id] === verdict).sort();
    const names = listedNames(clusters, MAX_NAMED_CLUSTERS);
    const hint = verdict === "unknown" ? '; see "batuta ctl cluster show CLUSTER"' : "";
    return clusters.length > 0 ? `${INDEPENDENCE_LABEL}: ${verdict} (${names})${hint}` : [];
  });
}

function renderText({ findings, skipped, bootsWithoutServer }: Diagnosis): string {
  const serious = findings.filter(({ isSerious }) => isSerious).length;
  return [
    ...findings.flatMap(({ code, isSerious, cluster, message, nextStep, remedies }) => [
      `${isSerious ? "SERIOUS" : "warning"}  ${cluster ? `cluster ${cluster}` : "server"}: ${
        oneLine(message)
      } (${code})`,
      ...remedies.length > 0 ? remedyLines({ remedies }) : fieldLines("Next step", nextStep),
      "",
    ]),
    ...skipped.length > 0 ? [`Not checked with your role: ${skipped.join("; ")}`] : [],
    findings.length === 0
      ? "No findings"
      : `Findings: ${findings.length}, of which ${serious} serious`,
    ...renderVerdicts(bootsWithoutServer),
  ].join("\n");
}
