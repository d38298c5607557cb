// SPDX-License-Identifier: AGPL-3.0-or-later

/** A worker that tries operations with the permissions of a server, and posts their outcomes. @module */

import { replaceProcessEnvironment } from "../../lib/base/environment.ts";
import { formatError } from "../../lib/base/errors.ts";

/** What the probe works on. */
export interface Probe {
  readonly home: string;
  readonly closedPort: number;
}

const scope = globalThis as unknown as {
  onmessage: (event: MessageEvent<Probe>) => void;
  postMessage(outcomes: Record<string, string>): void;
};

/** The libraries that a server loads only when a feature is first used. */
function loadLibraries(): Promise<unknown> {
  return Promise.all([
    import("../../server/api/acme/order.ts"),
    import("../../server/api/json_schema.ts"),
    import("../../server/services/notifications/email.ts"),
    import("../../server/services/support/bundle.ts"),
    import("@node-saml/node-saml"),
    import("@simplewebauthn/server"),
    import("age-encryption"),
    import("aws4fetch"),
    import("fast-xml-parser"),
    import("modern-tar"),
    import("openid-client"),
    import("openpgp").then((pgp) => pgp.generateKey({ userIDs: [{ name: "a" }] })),
    import("ssh2").then((ssh) => ssh.default.utils.generateKeyPairSync("ecdsa", { bits: 256 })),
  ]);
}

scope.onmessage = async ({ data: { home, closedPort } }) => {
  replaceProcessEnvironment({});
  const attempts: Record<string, () => unknown> = {
    "write data": () => Deno.writeTextFile(`${home}/data/new`, ""),
    "read key": () => Deno.readTextFile(`${home}/key`),
    "load libraries": loadLibraries,
    "write key": () => Deno.writeTextFile(`${home}/key`, ""),
    "read other": () => Deno.readTextFile(`${home}/data/../other`),
    "link other": () => Deno.symlink(`${home}/other`, `${home}/data/link`),
    "read variable": () => Deno.env.get("HOME"),
    "run program": () => new Deno.Command("true").output(),
    "connect": () => Deno.connect({ hostname: "127.0.0.1", port: closedPort }),
  };
  const outcomes: Record<string, string> = {};
  for (const [name, attempt] of Object.entries(attempts)) {
    outcomes[name] = await Promise.try(attempt).then(
      () => "done",
      (error) =>
        error.name === "NotCapable" && name !== "load libraries" ? "refused" : formatError(error),
    );
  }
  scope.postMessage(outcomes);
};
