// SPDX-License-Identifier: AGPL-3.0-or-later

/** A minimal stand-in for Headlamp that gives a plugin the same React, router and plugin API. */

import * as React from "react-18";
import * as ReactJSX from "react-18/jsx-runtime";
import { createRoot } from "react-dom/client";
import * as ReactRouter from "react-router-dom";

const { BrowserRouter, Link, Route, Switch } = ReactRouter;
const h = React.createElement;
const [routes, entries, sections] = [[], new Map(), []];

/** Some of the icons in `frontend/src/components/App/icons.ts` of Headlamp 0.45. */
const BUNDLED_ICONS = ["mdi:grid-large", "mdi:server", "mdi:view-dashboard"];

globalThis.pluginLib = {
  React,
  ReactJSX,
  ReactRouter,
  MuiMaterial: { useTheme: () => ({ palette: { mode: "light" } }) },
  registerRoute: (route) => routes.push(route),
  registerSidebarEntry: (entry) => entries.set(entry.name, entry),
  registerDetailsViewSection: (section) => sections.push(section),
};
new Function(await (await fetch("/plugins/batuta/main.js")).text())();

function NodePage({ match }) {
  const node = {
    kind: "Node",
    jsonData: { status: { nodeInfo: { systemUUID: match.params.uuid } } },
  };
  return [null, { kind: "Pod" }, node].map((resource, key) => h(sections[0], { key, resource }));
}

/** Headlamp has one sidebar for the pages of a cluster, and one for the others. */
function Sidebar() {
  const { pathname } = ReactRouter.useLocation();
  const route = routes.find((one) => ReactRouter.matchPath(pathname, one));
  const shown = route?.sidebar.sidebar ?? "IN-CLUSTER";
  const links = [...entries.values()].filter(({ sidebar = "IN-CLUSTER" }) => sidebar === shown)
    .map(({ url, label, icon }) => {
      if (!BUNDLED_ICONS.includes(icon)) reportError(new Error(`Headlamp would download ${icon}`));
      return h(Link, { to: url }, label);
    });
  return h("nav", { "aria-label": "Headlamp", style: { height: 64 } }, ...links);
}

function routeOf({ path, exact, component, isFullWidth }) {
  const style = { height: "100%", padding: isFullWidth ? 0 : "0 24px" };
  return h(Route, { path, exact }, h("div", { style }, h(component)));
}

createRoot(document.getElementById("root")).render(
  h(
    BrowserRouter,
    {},
    h(Sidebar),
    h(
      "main",
      { style: { height: 640, overflow: "auto" } },
      h(
        Switch,
        {},
        ...routes.map(routeOf),
        h(Route, { path: "/nodes/:uuid", component: NodePage }),
      ),
    ),
  ),
);
