// SPDX-License-Identifier: AGPL-3.0-or-later

/** The menu of the Keeper's web interface, and the page of each path. @module */

import { useErrorBoundary } from "preact/hooks";
import { type ReactNode, useLayoutEffect } from "react";
import { matchPath } from "../core/frame/address.ts";
import type { MenuItem } from "../core/frame/sidebar.tsx";
import { useShell } from "../core/hooks/shell.ts";
import { Empty, Failure } from "../core/parts/load.tsx";
import { Page } from "../core/parts/page.tsx";
import type { Grants } from "./api/replies.ts";
import { useQuery } from "./api/session.ts";
import { AuditScreen } from "./audit/audit_screen.tsx";
import { CloudScreen } from "./cloud/cloud_screen.tsx";
import { HostScreen } from "./hosts/host_screen.tsx";
import { HostsScreen } from "./hosts/hosts_screen.tsx";
import { CreateScreen } from "./incarnations/create_screen.tsx";
import { IncarnationScreen } from "./incarnations/incarnation_screen.tsx";
import { IncarnationsScreen } from "./incarnations/incarnations_screen.tsx";
import { Fetched } from "./parts/fetched.tsx";
import { DriftFormScreen, RunFormScreen } from "./runs/run_form.tsx";
import { RunScreen } from "./runs/run_screen.tsx";
import { RunsScreen } from "./runs/runs_screen.tsx";
import { CreateScheduleScreen, EditScheduleScreen } from "./schedules/form_screen.tsx";
import { ScheduleScreen } from "./schedules/schedule_screen.tsx";
import { SchedulesScreen } from "./schedules/schedules_screen.tsx";

/** The menu, by the permission that each page needs. */
const MENU: Readonly<Record<string, MenuItem>> = {
  "incarnation.list": {
    label: "Incarnations",
    to: "/incarnations",
    also: ["/new-incarnation"],
    icon: "cluster",
    key: "g i",
    keywords: "services",
  },
  "soul.list": {
    label: "Hosts",
    to: "/hosts",
    icon: "machine",
    key: "g h",
    keywords: "souls agents",
  },
  "incarnation.history": { label: "Runs", to: "/runs", icon: "play", key: "g r" },
  "cadence.list": {
    label: "Schedules",
    to: "/schedules",
    also: ["/new-schedule"],
    icon: "clock",
    key: "g s",
    keywords: "cadences cron",
  },
  "provider.read": {
    label: "Cloud",
    to: "/cloud",
    icon: "database",
    key: "g c",
    keywords: "providers profiles",
  },
  "audit.read": { label: "Audit log", to: "/audit", icon: "history", key: "g a" },
};

/** Lists the pages that the operator may see, or all pages while the permissions are unknown. */
export function menuOf(grants: Grants | undefined): MenuItem[] {
  return Object.entries(MENU).flatMap(([permission, item]) =>
    grants?.granted.includes(permission) === false ? [] : [item]
  );
}

/** Opens the first page that the operator may see. */
function StartScreen() {
  const [{ navigate }, grants] = [useShell(), useQuery<Grants>("/me/grants")];
  const first = grants.value && menuOf(grants.value)[0]?.to;
  useLayoutEffect(() => void (first && navigate(first, { replace: true })), [first]);
  return (
    <Page title="Keeper">
      <Fetched of={grants} what="your permissions">
        {() =>
          first === undefined && (
            <Empty
              icon="lock"
              title="Your roles allow no page"
              help="soul-stack/web-interface#permissions"
            >
              Ask an administrator for one of these permissions: {Object.keys(MENU).join(", ")}.
            </Empty>
          )}
      </Fetched>
    </Page>
  );
}

const ROUTES: Readonly<Record<string, (props: { params: readonly string[] }) => ReactNode>> = {
  "/": StartScreen,
  "/incarnations": IncarnationsScreen,
  "/new-incarnation": CreateScreen,
  "/incarnations/*": IncarnationScreen,
  // Escape on the page of a run removes the last segment of its path.
  "/incarnations/*/runs": IncarnationScreen,
  "/incarnations/*/run": RunFormScreen,
  "/incarnations/*/check-drift": DriftFormScreen,
  "/incarnations/*/runs/*": RunScreen,
  "/hosts": HostsScreen,
  "/hosts/*": HostScreen,
  "/runs": RunsScreen,
  "/schedules": SchedulesScreen,
  "/new-schedule": CreateScheduleScreen,
  "/schedules/*": ScheduleScreen,
  "/schedules/*/edit": EditScheduleScreen,
  "/cloud": CloudScreen,
  "/audit": AuditScreen,
};

/** Renders the page for a path. An error in the page does not break the surrounding layout. */
export function Screen({ path }: { path: string }) {
  const [error, retry] = useErrorBoundary((error) => reportError(error));
  if (error) return <Failure what="show this page" error={error} retry={retry} />;
  for (const [pattern, View] of Object.entries(ROUTES)) {
    const params = matchPath(pattern, path);
    if (params !== undefined) return <View params={params} />;
  }
  return (
    <Page title="Not found">
      <Empty title="No page has this address">{path}</Empty>
    </Page>
  );
}
