// SPDX-License-Identifier: AGPL-3.0-or-later

import type { Resource, ResourceType } from "./resource.ts";

/** Read-only access to the server's resources, for logic that the CLI and the web UI share. */
export interface Lookup {
  find<T extends ResourceType>(type: T, id: string): Promise<Resource<T> | undefined>;
  list<T extends ResourceType>(
    type: T,
    labels?: Readonly<Record<string, string>>,
  ): Promise<Resource<T>[]>;
}
