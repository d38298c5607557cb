// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The entry point of the Headlamp plugin: registers two pages and a section on the details page of
 * each node.
 *
 * @module
 */

import { FleetPage } from "../core/machines/fleet_page.tsx";
import { MachinesPage } from "../core/machines/machines_page.tsx";
import { Connected, PREFIX } from "./connected.tsx";
import { loadLogin } from "./stored_login.ts";
import { NodeSection } from "./node_section.tsx";
import "./plugin.css";
import { pluginLib } from "./plugin_lib.ts";

/** The icons are among those that Headlamp bundles; it fetches any other from the internet. */
const PAGES = [
  { path: "/", label: "Fleet", icon: "mdi:grid-large", Screen: FleetPage },
  { path: "/machines", label: "Machines", icon: "mdi:server", Screen: MachinesPage },
];

for (const { path, label, icon, Screen } of PAGES) {
  const [name, url] = [`batuta-${label.toLowerCase()}`, PREFIX + path];
  const entry = { label, url, icon, useClusterURL: false };
  pluginLib.registerSidebarEntry({ ...entry, name, sidebar: "HOME" });
  // A Headlamp with one cluster has no home page.
  pluginLib.registerSidebarEntry({ ...entry, name: `${name}-in-cluster`, sidebar: "IN-CLUSTER" });
  pluginLib.registerRoute({
    path: url,
    name: label,
    exact: true,
    isFullWidth: true,
    useClusterURL: false,
    noAuthRequired: true,
    sidebar: { item: name, sidebar: "HOME" },
    component: () => (
      <Connected path={path}>
        <Screen />
      </Connected>
    ),
  });
}
pluginLib.registerDetailsViewSection(NodeSection);
void loadLogin();
