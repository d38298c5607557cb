// SPDX-License-Identifier: AGPL-3.0-or-later

import type { Resource, ResourceType } from "./resource.ts";

/** Reads the state of another process: all that logic needs which `ctl` and the page share. */
export interface Lookup {
  find<T extends ResourceType>(type: T, id: string): Promise<Resource<T> | undefined>;
  list<T extends ResourceType>(
    type: T,
    labels?: Readonly<Record<string, string>>,
  ): Promise<Resource<T>[]>;
}
