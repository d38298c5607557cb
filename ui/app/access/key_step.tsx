// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Generates a service account key in the browser. Only the public key is sent to the server.
 *
 * @module
 */

import { makeServiceKey } from "../../../access/signature/new_key.ts";
import { parseDuration } from "../../../lib/lang/duration.ts";
import { ManagementService } from "../../../proto/gen/omni/management_pb.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { HelpLink } from "../../core/parts/help_link.tsx";
import { Code } from "../../core/parts/text.tsx";
import type { Plan } from "../../core/preview/proposal.ts";
import { call } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";

/** The lifetimes offered for keys and tokens, in the format of `--ttl`. */
export const LIFETIMES = [
  { value: "1h", label: "1 hour" },
  { value: "24h", label: "1 day" },
  { value: "168h", label: "7 days" },
  { value: "720h", label: "30 days" },
  { value: "2160h", label: "90 days" },
  { value: "8760h", label: "1 year" },
];

/** The server's built-in CA, which the key carries so that `batuta ctl` can verify the server. */
async function fetchBuiltInCa(): Promise<string | undefined> {
  if (location.protocol !== "https:") return undefined;
  const reply = await fetch("/auth/ca.pem");
  return reply.ok ? await reply.text() : undefined;
}

/** Plans adding a key to a service account. If `role` is given, the account is created too. */
export function keyPlan(name: string, ttl: string, role?: string, inheritAccess = false): Plan {
  const step = call(
    role ? `Create ${name} with the role ${role} and a key` : `Add a key to ${name}`,
    async (api) => {
      const { publicKey: armoredPgpPublicKey, environment } = await makeServiceKey(
        name,
        parseDuration(ttl) ?? 0,
        location.origin,
        await fetchBuiltInCa(),
      );
      const management = api.client(ManagementService);
      if (role) {
        await management.createServiceAccount({
          name,
          role,
          armoredPgpPublicKey,
          inheritAccess,
        });
      } else await management.renewServiceAccount({ name, armoredPgpPublicKey });
      return (
        <>
          <Notice tone="changing" title="Copy the key now: it is shown only once">
            Set these environment variables for the program that uses the key.{" "}
            <HelpLink to="access/service-accounts" />
          </Notice>
          <Code label="Key" text={environment} />
        </>
      );
    },
  );
  return {
    steps: [step],
    problems: isSecureContext
      ? []
      : ["The browser can generate keys only over HTTPS. Run the command below instead."],
    notes: [
      `The key is generated in this browser and is valid for ${
        LIFETIMES.find(({ value }) => value === ttl)?.label
      }.`,
      ...role ? [] : ["Existing keys stay valid."],
    ],
    command: role
      ? ctl(
        "serviceaccount",
        "create",
        name,
        "--role",
        role,
        "--ttl",
        ttl,
        ...inheritAccess ? ["--inherit-access"] : [],
      )
      : ctl("serviceaccount", "renew", name, "--ttl", ttl),
  };
}
