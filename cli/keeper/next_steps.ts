// SPDX-License-Identifier: AGPL-3.0-or-later

/** Ends `keeper init --setup`: saves the operator's login, and prints the next commands. @module */

import { X509Certificate } from "node:crypto";
import { shellWord } from "../../lib/base/shell.ts";
import { formatHostPort } from "../../lib/lang/host_port.ts";
import type { KeeperConfig } from "../../soulstack/keeper/config/config.ts";
import { readText } from "../input_file.ts";
import { saveFirstLogin } from "../soulctl/credentials.ts";

/** `jwtFile` holds the token of the operator that was just created, if any. */
export function printNextSteps(
  { listen }: KeeperConfig,
  host: string,
  jwtFile: string | undefined,
): void {
  const { openapi, grpc: { bootstrap, event_stream } } = listen;
  const scheme = openapi.tls.cert === undefined ? "http" : "https";
  const url = `${scheme}://${formatHostPort({ host, port: openapi.addr.port })}`;
  const ca = readText(event_stream.tls.ca);
  const lines = ["", "Start the Keeper:", "  systemctl enable --now keeper"];
  if (jwtFile !== undefined) {
    const path = saveFirstLogin(url, readText(jwtFile), ca);
    if (path !== undefined) console.log(`saved the login of soulctl in ${path}`);
    lines.push(
      path === undefined ? "Log in:" : "Log in as another user, or on another computer:",
      `  soulctl archon login --keeper-url ${shellWord(url)} --ca ${
        shellWord(event_stream.tls.ca)
      } --jwt-file ${shellWord(jwtFile)}`,
    );
  }
  const ports = `${bootstrap.addr.port},${event_stream.addr.port}`;
  lines.push(
    "Register a host, which prints its token:",
    "  soulctl souls create HOST",
    "On that host:",
    `  SOUL_BOOTSTRAP_TOKEN=TOKEN soul init --keeper ${shellWord(host)}${
      ports === "9442,9443" ? "" : ` --ports ${ports}`
    } --ca-data ${new X509Certificate(ca).raw.toString("base64")}`,
    "  systemctl enable --now soul",
  );
  console.log(lines.join("\n"));
}
