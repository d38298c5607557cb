// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl user` and `batuta ctl whoami`. @module */

import { sh } from "../../../lib/base/shell.ts";
import { listedNames, oneLine } from "../../../lib/base/words.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource, findResources } from "../../../lib/cosi/typed.ts";
import { SignInService } from "../../../proto/gen/batuta/sign_in_pb.ts";
import {
  ClusterPermission,
  CURRENT_USER_ID,
  CurrentUser,
} from "../../../resources/auth/current_user.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { writeOutput } from "../../output_write.ts";
import type { ConfirmOptions } from "../confirm.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { printRows } from "../output/rows.ts";
import { type ListOptions, readRole, type RoleOptions, withManagement } from "./shared.ts";
import { print } from "../output/print.ts";
import type { OutputOptions } from "../output/formats.ts";
import { acceptsRules, confirmDeletion, type InheritOptions } from "./named_rules.ts";

const MAX_CLUSTERS = 10;

/** Creates a user, who has no credentials yet. */
export async function runCreate(
  email: string,
  options: RoleOptions & InheritOptions,
): Promise<void> {
  if (options.cluster === undefined) {
    const role = readRole(options.role);
    const inheritAccess = await acceptsRules(email, options);
    await withManagement(
      options,
      (management) => management.createUser({ email, role, inheritAccess }),
    );
    writeOutput(`user "${email}" created with the role ${role}\n`);
  } else {
    await (await import("./members.ts")).createMember(email, options);
  }
  console.error(
    `To let the user set a password or passkey, send the link from "${sh`batuta ctl user link ${email}`}"`,
  );
}

/** Prints a one-time sign-in link. */
export async function runLink(identity: string, options: ConnectOptions): Promise<void> {
  const { url, loginCommand } = await withState(
    options,
    (_, channel) => createClient(SignInService, channel).createLink({ identity }),
  );
  console.error(`Anyone who opens this link within 72 hours can sign in as "${identity}":`);
  writeOutput(`${url}\n`);
  if (loginCommand !== "") {
    console.error(`Send this command too, for the command line:\n  ${oneLine(loginCommand)}`);
  }
}

/** Prints one row for each user. */
export async function runList(options: ListOptions): Promise<void> {
  const { users } = await withManagement(options, (management) => management.listUsers({}));
  const rows = users.map(({ email, role, lastActive, samlLabels }) => {
    const labels = Object.entries(samlLabels).map((label) => label.join("=")).join(",");
    return { email, role, seen: lastActive, labels };
  });
  printRows(rows, options.output, { key: "email", wide: [], empty: "no users" });
}

/** Changes the role of a user or a service account. */
export async function runSetRole(email: string, options: RoleOptions): Promise<void> {
  if (options.cluster !== undefined) {
    return await (await import("./members.ts")).setMemberRole(email, options);
  }
  const role = readRole(options.role);
  await withManagement(options, (management) => management.updateUser({ email, role }));
  writeOutput(`"${email}" has the role ${role}\n`);
}

/** Deletes a user. */
export async function runDelete(
  email: string,
  options: ConnectOptions & ConfirmOptions,
): Promise<void> {
  await confirmDeletion(
    email,
    `Delete user "${email}" and revoke the user's keys, sessions and tokens?`,
    options,
  );
  await withManagement(options, (management) => management.destroyUser({ email }));
  writeOutput(`user "${email}" deleted\n`);
}

/** The clusters on which the access policy grants more than the role on the server. */
async function listClusterRoles(state: State, serverRole: string) {
  if (!["None", "Reader", "Auditor"].includes(serverRole)) return [];
  return (await findResources(state, ClusterPermission))
    .map(({ metadata, spec }) => ({
      cluster: metadata.id,
      role: spec.canUpdateTalos ? "Operator" : "Reader",
    }))
    .filter(({ role }) => role === "Operator" || serverRole === "None");
}

/** Prints the caller's identity and role as the server sees them. */
export async function runWhoami(options: ConnectOptions & OutputOptions): Promise<void> {
  const [user, clusters] = await withState(options, async (state) => {
    const user = await findResource(state, CurrentUser, CURRENT_USER_ID);
    return [user, await listClusterRoles(state, user?.spec.role ?? "")] as const;
  });
  const scoped = [...Map.groupBy(clusters, ({ role }) => role)].map(([role, same]) =>
    `${role} on ${listedNames(same.map(({ cluster }) => cluster), MAX_CLUSTERS)}`
  );
  const { userId = "", identity = "", role = "" } = user?.spec ?? {};
  const anonymous = userId === "";
  print(
    options.output,
    { identity, role, anonymous, clusters },
    () =>
      anonymous
        ? "anonymous: authentication is disabled on this server\n"
        : `${identity} (${
          [...role === "None" && scoped.length > 0 ? [] : [role], ...scoped].join("; ")
        })\n`,
  );
}
