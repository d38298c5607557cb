// SPDX-License-Identifier: AGPL-3.0-or-later

/** The screens. A `*` stands for one part of the path, which the screen gets decoded. @module */

import type { ReactNode } from "react";
import { FleetPage } from "../core/machines/fleet_page.tsx";

/** One screen, whose code is fetched when it is first shown. */
export interface Route {
  readonly path: string;
  load(): Promise<(props: { params: readonly string[] }) => ReactNode>;
}

/** The first that fits is shown. */
export const ROUTES: readonly Route[] = [
  // Fleet and machines.
  { path: "/", load: () => Promise.resolve(FleetPage) },
  {
    path: "/machines",
    load: async () => (await import("../core/machines/machines_page.tsx")).MachinesPage,
  },
  // Clusters.

  // The server.
];
