// SPDX-License-Identifier: AGPL-3.0-or-later

/** The types of the server, which is the program that this page came with. @module */

import type { ResourceType } from "../../../cosi/resource.ts";
import { writableAccess } from "../../../resources/access.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { TALOS_MIRROR_NAMESPACE } from "../../../resources/namespaces.ts";
import { rightsOf } from "../../../resources/rights.ts";
import type { Need } from "../../core/hooks/rights.ts";
import { shortType } from "../../core/text/type_name.ts";

/** Those that clients may ask for. */
export const SERVED_TYPES: readonly ResourceType[] = CATALOGUE.filter(({ access }) =>
  access !== "hidden"
)
  .sort((a, b) => a.type.localeCompare(b.type));

/** The type of a full name, or of a short one as `ctl get` takes it. */
export function findType(name: string): ResourceType | undefined {
  return SERVED_TYPES.find(({ type }) => type === name) ??
    SERVED_TYPES.find(({ type, namespace, display }) =>
      namespace !== TALOS_MIRROR_NAMESPACE &&
      [type, shortType(type), display.displayType, ...display.aliases].some((each) =>
        each.toLowerCase() === name.toLowerCase()
      )
    );
}

/** Whether clients write it with any effect. */
export function isWritable({ access }: ResourceType): boolean {
  return writableAccess(access)?.effect !== undefined;
}

/** The role that a write takes. */
export function needToWrite(type: ResourceType, cluster: string | undefined): Need {
  const { write: role, cluster: share } = rightsOf(type);
  return cluster && share?.may === "write" ? { role, cluster } : role;
}
