// SPDX-License-Identifier: AGPL-3.0-or-later

/** Options and helpers shared by the user, service account and provider commands. @module */

import { Option } from "@commander-js/extra-typings";
import { parseDuration } from "../../../lib/lang/duration.ts";
import type { ManagementService } from "../../../proto/gen/omni/management_pb.ts";
import { findRole, type Role, ROLES } from "../../../resources/auth/roles.ts";
import type { Client } from "../../../lib/rpc/client.ts";
import { usageError } from "../../usage.ts";
import type { ConnectOptions } from "../connect.ts";
import type { Format } from "../output/formats.ts";

/** A client of the management service. */
export type Management = Client<typeof ManagementService>;

const GIVEN_ROLES = ROLES.filter((role) => role !== "InfraProvider").join(", ");

/** OpenPGP stores a key's lifetime in 32 bits. */
const MAX_TTL_SECONDS = 2 ** 32 - 1;

/** Connects, runs `work` with the management API, and closes the connection. */
export async function withManagement<T>(
  options: ConnectOptions,
  work: (management: Management) => Promise<T>,
): Promise<T> {
  const { withState } = await import("../connect.ts");
  const { createClient } = await import("../../../lib/rpc/client.ts");
  const { ManagementService } = await import("../../../proto/gen/omni/management_pb.ts");
  return await withState(
    options,
    (_state, channel) => work(createClient(ManagementService, channel)),
  );
}

/** The option `--role`, which has no default, so that no role is granted by accident. */
export function roleOption() {
  return new Option("-r, --role <role>", `one of ${GIVEN_ROLES}`).makeOptionMandatory();
}

/** Reads `--role`. */
export function readRole(text: string): Role {
  const role = findRole(text);
  if (role !== undefined && role !== "InfraProvider") return role;
  throw usageError(`--role must be one of ${GIVEN_ROLES}: got "${text}"`);
}

/** The option `--ttl` of a key. */
export function ttlOption() {
  return new Option("--ttl <duration>", "lifetime of the key").default(
    "8760h",
  );
}

/** Reads `--ttl` as whole seconds. */
export function readTtl(text: string): number {
  const whole = Math.floor(parseDuration(text) ?? 0);
  if (whole >= 1 && whole <= MAX_TTL_SECONDS) return whole;
  throw usageError(
    `--ttl must be from 1s to ${MAX_TTL_SECONDS}s, for example 8760h: got "${text}"`,
  );
}

/** The options of a command that assigns a role. */
export interface RoleOptions extends ConnectOptions {
  readonly role: string;
  readonly cluster?: readonly string[];
}

/** The options of a command that lists accounts. */
export interface ListOptions extends ConnectOptions {
  readonly output: Format;
}
