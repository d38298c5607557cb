// SPDX-License-Identifier: AGPL-3.0-or-later

/** Renders the configuration reference from the schema of the server's configuration. @module */

import { DOCUMENT } from "../../server/config/document.ts";
import { code, page, prose } from "./markdown.ts";

const INTRODUCTION =
  `\`batuta serve --config FILE\` reads one YAML document at startup. Restart the server after a
change. \`--check-config\` reports every error in the document and starts nothing. Unknown keys are
errors.

This is a minimal configuration. [\`batuta init\`](../install/packages.md) writes a complete one.

\`\`\`yaml
# batuta.yaml
machineApiAdvertisedUrl: https://batuta.example.org:8090
wireguard:
  advertisedEndpoint: batuta.example.org:50180
state:
  key:
    env: BATUTA_STATE_KEY
etcdBackup:
  folder: /var/lib/batuta/backups
talosVersions:
  - version: "1.13.9"
    kubernetes: ["1.34.3"]
\`\`\`

Generate the state key once with \`head -c 32 /dev/urandom | base64\` and keep a copy. The state
cannot be read without it.`;

function describeDefault(fallback: string): string {
  if (fallback === "required") return "required";
  return fallback === "none" ? "optional" : `default ${code(fallback)}`;
}

/** Renders `docs/reference/configuration.md`. */
export function renderConfiguration(): string {
  const sections = Map.groupBy(
    DOCUMENT.describe(""),
    ({ path }) => path.includes(".") ? code(path.slice(0, path.indexOf("."))) : "Top level",
  );
  return page("Configuration reference", "server/config/document.ts", [
    INTRODUCTION,
    ...[...sections].flatMap(([name, keys]) => [
      `## ${name}`,
      keys.map(({ path, syntax, fallback, doc }) =>
        `- ${code(path)} (${prose(syntax)}; ${describeDefault(fallback)})\\\n  ${prose(doc)}`
      ).join("\n"),
    ]),
  ]);
}
