// SPDX-License-Identifier: AGPL-3.0-or-later

/** Renders the reference of reason codes from their catalogue. @module */

import { REASON_AREAS } from "../../resources/reasons/catalogue.ts";
import { code, page, prose } from "./markdown.ts";
import { declaredRemedies, fillIn } from "../../resources/reasons/declared_remedies.ts";

const INTRODUCTION =
  `When a controller cannot continue, or the server refuses a machine, it reports a reason code, a
severity and a message. Codes and severities are stable: use them in scripts and alerts. Messages can
change between releases. [Troubleshooting](../operate/troubleshooting.md) shows where to find them.
The list under a code has its remedies. \`batuta ctl explain\` prints those that fit, with commands.

| Severity | Meaning |
| --- | --- |
| \`progress\` | The operation continues without help. |
| \`blocked\` | Something else must change first, for example a pause must end. |
| \`actionRequired\` | A person must act. |`;

const VALUES = {
  cluster: "CLUSTER",
  machine: "MACHINE",
  name: "NODE",
  rollout: "ROLLOUT",
  upgrade: "NAME",
  configpatch: "PATCH",
};

function listRemedies(reason: string): string[] {
  const items = [...declaredRemedies(reason), ...declaredRemedies(reason, true)].map((declared) => {
    const { description, command, loss, loses } = fillIn(declared, VALUES);
    return `- ${declared.isStandalone ? "Without a server: " : ""}${prose(description)}${
      command && ` ${code(command)}`
    }` +
      (loss === "none" ? "" : ` Loses: ${prose(loses)}.`);
  });
  return items.length === 0 ? [] : [items.join("\n")];
}

/** Renders `docs/reference/reason-codes.md`. */
export function renderReasonCodes(): string {
  return page("Reason codes", "resources/reasons/", [
    INTRODUCTION,
    ...REASON_AREAS.flatMap(({ title, reasons }) => [
      `## ${title}`,
      ...reasons.flatMap((reason) => [
        `### ${reason.code}`,
        `Severity: ${code(reason.severity)}. ${prose(reason.description)}`,
        ...reason.outlook === undefined ? [] : [prose(reason.outlook)],
        ...listRemedies(reason.code),
      ]),
    ]),
  ]);
}
