// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Components for the states of loaded data: empty, loading, failed, forbidden and deleted.
 *
 * @module
 */

import { type ReactNode, useLayoutEffect, useState } from "react";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import type { Role } from "../../../resources/auth/roles.ts";
import type { Remote } from "../connection/remote.ts";
import { useShell, useStore } from "../hooks/shell.ts";
import { usePermissions } from "../hooks/permissions.ts";
import { visible } from "../text/safe.ts";
import { Notice } from "./badge.tsx";
import { type Action, Button } from "./button.tsx";
import { HelpLink } from "./help_link.tsx";
import { Icon, type IconName } from "./icon.tsx";
import { shown, Text } from "./text.tsx";

interface EmptyProps {
  title: string;
  icon?: IconName | undefined;
  action?: Action | undefined;
  secondary?: Action | undefined;
  /** A page of the manual, as for `HelpLink`. */
  help?: string | undefined;
  children?: ReactNode;
}

/** An empty state with a short explanation and the next step. */
export function Empty({ title, icon = "inbox", action, secondary, help, children }: EmptyProps) {
  return (
    <div className="empty">
      <span className="empty-icon">
        <Icon name={icon} />
      </span>
      <strong>{shown(title)}</strong>
      {children && <div className="muted">{shown(children)}</div>}
      {(action || secondary) && (
        <div className="row">
          {action && <Button kind="primary" {...action} />}
          {secondary && <Button {...secondary} />}
        </div>
      )}
      {help && <HelpLink to={help} />}
    </div>
  );
}

/** An error box with the failed operation, the error message and the error code. */
export function Failure(
  { what, error, retry }: { what: string; error: unknown; retry?: (() => void) | undefined },
) {
  return (
    <div className="notice attention" role="alert">
      <strong>
        Cannot <Text value={what} />
      </strong>
      <Text lines value={formatError(error)} />
      <div className="row">
        {retry && <Button label="Try again" run={retry} />}
        <span className="muted">Code: {codeOf(error) ?? "unknown"}</span>
      </div>
    </div>
  );
}

/** A thin loading bar that takes no space and appears only after a short delay. */
export function Loading({ what }: { what: string }) {
  return <div className="loading" role="progressbar" aria-label={`Loading ${visible(what)}`} />;
}

interface LoadProps<T> {
  of: Remote<T>;
  what: string;
  needs?: Role;
  empty?: ReactNode;
  children(value: T): ReactNode;
}

/** Renders a value from the server, or its loading, empty or error state. */
export function Load<T>({ of, what, needs, empty, children }: LoadProps<T>) {
  const { role } = usePermissions();
  const isOffline = useStore(useShell().link).status === "offline";
  const { value, status, error, retry } = of;
  const isEmpty = value === undefined || Array.isArray(value) && value.length === 0;
  if (status === "forbidden") {
    return (
      <Empty icon="lock" title={`You are not allowed to see ${what}`}>
        <p>
          <Text value={formatError(error)} />
        </p>
        <p>
          {needs && `Required role: ${needs}. `}Your role is {role}; an Admin can change that.
        </p>
      </Empty>
    );
  }
  return (
    <>
      {status === "loading" && (isOffline
        ? <p className="muted">Waiting for the server connection.</p>
        : <Loading what={what} />)}
      {status === "failed" && <Failure what={`load ${what}`} error={error} retry={retry} />}
      {status === "gone" && <Notice tone="offline" title="Deleted">Showing the last state.</Notice>}
      {!isEmpty
        ? children(value)
        : status === "ready" && (empty === undefined ? <p className="muted">None.</p> : empty)}
    </>
  );
}

/** A component whose code is fetched when it is first shown. */
export function onDemand<P extends object>(
  load: () => Promise<(props: P) => ReactNode>,
): (props: P) => ReactNode {
  let Loaded: ((props: P) => ReactNode) | undefined;
  return function OnDemand(props) {
    const [outcome, setOutcome] = useState<{ error?: unknown }>();
    const isOffline = useStore(useShell().link).status === "offline";
    const isMissing = Loaded === undefined;
    useLayoutEffect(() => {
      if (!isMissing || isOffline) return;
      load().then((component) => {
        Loaded = component;
        setOutcome({});
      }, (error) => setOutcome({ error }));
    }, [isOffline]);
    if (Loaded !== undefined) return <Loaded {...props} />;
    if (isOffline) {
      return (
        <div className="message">
          <p>Waiting for the server connection.</p>
        </div>
      );
    }
    if (outcome === undefined) return <Loading what="the page" />;
    // Retry by reloading: browsers cache a failed import, and an upgraded server has new file
    // names.
    return (
      <Failure
        what="load this part of the page"
        error={outcome.error}
        retry={() => location.reload()}
      />
    );
  };
}
