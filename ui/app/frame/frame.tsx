// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Fills the shared layout with Batuta's menu, search, connection status and user menu.
 *
 * @module
 */

import { useContext, useEffect, useState, useSyncExternalStore } from "react";
import { AppFrame } from "../../core/frame/app_frame.tsx";
import { useAppearance } from "../../core/frame/preferences.ts";
import { useProblems } from "../../core/hooks/problems.ts";
import { type Host, useHost, useStore } from "../../core/hooks/host.ts";
import { usePermissions } from "../../core/hooks/permissions.ts";
import { Badge } from "../../core/parts/badge.tsx";
import { Menu } from "../../core/parts/button.tsx";
import { onDemand } from "../../core/parts/load.tsx";
import { OutlineContext } from "../../core/parts/page.tsx";
import { Root } from "../../core/root/root.tsx";
import { visible } from "../../core/text/safe.ts";
import { count, formatNumber } from "../../core/text/format.ts";
import { ROUTES } from "../routes.ts";
import { useCommands } from "./commands.ts";
import { MENU_ITEMS } from "./menu_items.ts";
import { Screen } from "./screen.tsx";
import { searchServer } from "./search.ts";

const ITEMS = MENU_ITEMS.filter(({ to }) => ROUTES.some(({ path }) => path === to))
  .map((item) => item.to === "/" ? { ...item, badge: <ActionRequiredCount /> } : item);

const ClusterProgress = onDemand(async () =>
  (await import("../progress/cluster_progress.tsx")).ClusterProgress
);

/** The whole page. */
export function Frame({ host }: { host: Host }) {
  return (
    <Root host={host} className={useAppearance()} progress={ClusterProgress}>
      <Layout />
    </Root>
  );
}

function Layout() {
  const host = useHost();
  const { identity } = usePermissions();
  return (
    <AppFrame
      product="Batuta"
      items={ITEMS}
      commands={useCommands()}
      search={(text, signal) => searchServer(host, identity, text, signal)}
      header={
        <>
          <Connection />
          <UserMenu />
        </>
      }
    >
      {(path) => <Screen key={path} path={path} />}
    </AppFrame>
  );
}

/** Limits screen reader announcements, because a large fleet changes constantly. */
const ANNOUNCE_MS = 30_000;

/**
 * Shows the number of machines and other resources that require action in the menu and the tab title, and announces it
 * to screen readers.
 */
function ActionRequiredCount() {
  const needy = (useProblems().value?.obstacles ?? [])
    .reduce((sum, { needsPerson, count }) => sum + (needsPerson ? count : 0), 0);
  const outline = useContext(OutlineContext);
  const title = useSyncExternalStore(outline.subscribe, () => outline.get().title);
  const [said, say] = useState({ needy: 0, atMs: 0 });
  useEffect(() => {
    document.title = `${needy > 0 ? `(${needy}) ` : ""}${title && `${visible(title)} · `}Batuta`;
    if (needy === said.needy) return;
    const timer = setTimeout(
      () => say({ needy, atMs: Date.now() }),
      Math.max(0, said.atMs + ANNOUNCE_MS - Date.now()),
    );
    return () => clearTimeout(timer);
  }, [needy, title]);
  return (
    <>
      {needy > 0 && (
        <span className="count attention" aria-hidden="true">{formatNumber(needy)}</span>
      )}
      <span className="unseen" aria-live="polite">
        {said.needy > 0 && count(said.needy, "problem requires action", "problems require action")}
      </span>
    </>
  );
}

function Connection() {
  const { status } = useStore(useHost().live.link);
  const isStale = useProblems().value?.obstacles.some(({ code }) => code === "ServerOverloaded");
  if (status === "online" && isStale) return <Badge tone="offline">Stale: server overloaded</Badge>;
  if (status === "online") return <Badge tone="running">Live</Badge>;
  return <Badge tone="offline">{status === "offline" ? "Offline" : "Connecting"}</Badge>;
}

function UserMenu() {
  const { identity, role } = usePermissions();
  const { message } = useHost();
  const signOut = async (): Promise<void> => {
    // Clear patch drafts first: the closing stream may redirect before the response arrives.
    sessionStorage.clear();
    const request = { method: "POST", headers: { "content-type": "application/json" }, body: "{}" };
    const answer = await fetch("/auth/api/sign-out", request).catch(() => undefined);
    if (answer?.ok) location.assign("/auth/");
    else message.set({ text: "Cannot sign out: you are still signed in" });
  };
  if (identity === "" || identity === "anonymous") return null;
  return (
    <Menu
      label={identity}
      actions={[
        { label: `Account (${role})`, run: () => location.assign("/auth/") },
        { label: "Sign out", run: signOut },
      ]}
    />
  );
}
