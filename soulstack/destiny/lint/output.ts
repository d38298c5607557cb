// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats lint findings as text, as JSON, or as SARIF 2.1.0 for code scanning services. @module */

import { VERSION } from "../../../lib/base/version.ts";
import { type Finding, formatFinding } from "../finding.ts";

/** The output formats by name. */
export const OUTPUTS = {
  text: (findings) => findings.map((finding) => `${formatFinding(finding)}\n`).join(""),
  json: (findings) => `${JSON.stringify(findings, undefined, 2)}\n`,
  sarif: (findings) => `${JSON.stringify(toSarif(findings), undefined, 2)}\n`,
} satisfies Record<string, (findings: readonly Finding[]) => string>;

function toSarif(findings: readonly Finding[]): unknown {
  const rules = [...new Set(findings.map(({ code }) => code))].sort().map((id) => ({ id }));
  const results = findings.map(({ file, line, column, severity, code, message }) => ({
    ruleId: code,
    level: severity,
    message: { text: message },
    locations: [{
      physicalLocation: {
        artifactLocation: {
          uri: file.split("/").map(encodeURIComponent).join("/").replace(/^\//, "file:///"),
        },
        region: { startLine: line, startColumn: column },
      },
    }],
  }));
  return {
    $schema: "https://json.schemastore.org/sarif-2.1.0.json",
    version: "2.1.0",
    runs: [{
      tool: { driver: { name: "soul-lint", version: VERSION, rules } },
      columnKind: "utf16CodeUnits",
      results,
    }],
  };
}
