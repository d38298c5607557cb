// SPDX-License-Identifier: AGPL-3.0-or-later

/** Page layout components: the heading with its actions, sections and the side panel. @module */

import { createContext, Fragment, type ReactNode, useContext, useLayoutEffect } from "react";
import type { Ref } from "../../../lib/cosi/resource.ts";
import { createCell } from "../connection/store.ts";
import { useParam } from "../hooks/shell.ts";
import { useKeys } from "../hooks/keys.ts";
import { visible } from "../text/safe.ts";
import { type Action, Button, CloseButton, Menu, useActions } from "./button.tsx";
import { HelpButton } from "./help_link.tsx";
import { Link, shown } from "./text.tsx";

/** Information about the current page for the command palette and the "Why?" dialog. */
export interface PageOutline {
  readonly title: string;
  /** The subject of the actions and of "Why?", if it is not the whole page. */
  readonly subject?: string | undefined;
  readonly actions?: readonly Action[] | undefined;
  /** The resources that "Why?" explains. Defaults to all unhealthy or changing machines. */
  readonly why?: readonly Ref[] | undefined;
}

/** Provided by `ShellRoot`. */
export const OutlineContext = createContext(createCell<PageOutline>({ title: "" }));

interface PageProps extends PageOutline {
  /** Hides the button "Why?". Its shortcut still works. */
  readonly isHealthy?: boolean;
  crumbs?: readonly { label: string; to: string }[];
  badge?: ReactNode;
  summary?: ReactNode;
  panel?: ReactNode;
  /** A page of the manual, as for `HelpLink`. */
  help?: string | undefined;
  /** The content takes the height of the window, and scrolls by itself. */
  fill?: boolean;
  /** Actions that the content renders itself. They still get shortcuts and palette entries. */
  inner?: readonly Action[];
  children?: ReactNode;
}

/** The first actions as buttons, the others in a menu. */
export function Actions({ actions, most = 3 }: { actions: readonly Action[]; most?: number }) {
  return (
    <>
      {actions.slice(0, most).map(({ key: _, ...action }) => (
        <Button key={action.label} {...action} />
      ))}
      {actions.length > most && <Menu label="More" actions={actions.slice(most)} />}
    </>
  );
}

/** A page with a heading, actions and content. */
export function Page({ title, actions = [], inner = [], why, crumbs, ...props }: PageProps) {
  const outline = useContext(OutlineContext);
  const { attempt } = useActions();
  const [, setWhy] = useParam("why");
  const all = [...inner, ...actions];
  useLayoutEffect(() => outline.set({ title, actions: all, why, subject: props.subject }));
  useKeys(Object.fromEntries(all.flatMap((one) => one.key ? [[one.key, () => attempt(one)]] : [])));
  return (
    <div className="page">
      <div className={`page-body ${props.fill ? "fill" : ""}`}>
        <div className="page-head">
          <div className="page-title">
            {crumbs && (
              <nav aria-label="Breadcrumbs" className="crumbs">
                {crumbs.map(({ label, to }) => (
                  <span key={to}>
                    <Link to={to}>{label}</Link>
                  </span>
                ))}
              </nav>
            )}
            <div className="row">
              <h1>{shown(title)}</h1>
              {props.badge}
              {props.help && <HelpButton to={props.help} />}
            </div>
            <div className="muted summary">{shown(props.summary)}</div>
          </div>
          <div className="row">
            {why?.[0] && !props.isHealthy && <Button label="Why?" run={() => setWhy("1")} />}
            <Actions actions={actions} />
          </div>
        </div>
        {props.children}
      </div>
      {props.panel}
    </div>
  );
}

/** A side panel for the selected item. The list keeps the focus. */
export function Panel(
  { title, onClose, children }: { title: string; onClose(): void; children?: ReactNode },
) {
  useKeys({ Escape: onClose });
  return (
    <section className="panel stack" aria-label={visible(title)}>
      <h2>{shown(title)}</h2>
      <CloseButton onClose={onClose} />
      {children}
    </section>
  );
}

/** A part of a page under its own heading. */
export function Section({ title, summary, actions = [], children }: {
  title: string;
  summary?: ReactNode;
  actions?: readonly Action[] | undefined;
  children?: ReactNode;
}) {
  return (
    <section className="section" aria-label={visible(title)}>
      <div className="row section-head">
        <h2>{shown(title)}</h2>
        <span className="muted grow">{shown(summary)}</span>
        {actions.length > 0 && (
          <div className="row">
            <Actions actions={actions} />
          </div>
        )}
      </div>
      {children}
    </section>
  );
}

/** A list of names and values. Entries without a value are omitted. */
export function Facts({ items }: { items: readonly (readonly [string, ReactNode])[] }) {
  return (
    <dl className="facts">
      {items.filter(([, value]) => value || value === 0).map(([name, value], index) => (
        <Fragment key={index}>
          <dt>{shown(name)}</dt>
          <dd>{shown(value)}</dd>
        </Fragment>
      ))}
    </dl>
  );
}
