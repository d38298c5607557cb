// SPDX-License-Identifier: AGPL-3.0-or-later

/** A tab bar whose open tab is stored in the URL. @module */

import { type ReactNode, useId, useLayoutEffect } from "react";
import { useParam } from "../hooks/shell.ts";
import { useKeys } from "../hooks/keys.ts";
import { formatNumber } from "../text/format.ts";

/** One tab. Only the open tab is rendered. */
export interface Tab {
  readonly id: string;
  readonly label: string;
  readonly count?: number | undefined;
  readonly key?: string;
  render(): ReactNode;
}

/** Renders the tab bar and the open tab. */
export function Tabs({ tabs }: { tabs: readonly Tab[] }) {
  const [id, open] = useParam("tab", tabs[0]?.id);
  // Without a separator, tab 1 of "P0-1" would have the ID of field "P0-11".
  const prefix = `${useId()}_`;
  const at = Math.max(0, tabs.findIndex((tab) => tab.id === id));
  const go = (to: number): void => open(tabs.at(to % tabs.length)?.id ?? "");
  useKeys(Object.fromEntries(tabs.flatMap(({ key, id }) => key ? [[key, () => open(id)]] : [])));
  useKeys({ "[": () => go(at - 1), "]": () => go(at + 1) }, true);
  // On a phone, the bar scrolls sideways; the page must not scroll with it.
  useLayoutEffect(() => {
    const tab = document.getElementById(prefix + at);
    const bar = tab?.parentElement;
    if (tab && bar) bar.scrollLeft = tab.offsetLeft - (bar.clientWidth - tab.offsetWidth) / 2;
  }, [at]);
  return (
    <>
      <div
        role="tablist"
        onKeyDown={(event) => {
          const to = { ArrowLeft: at - 1, ArrowRight: at + 1, Home: 0, End: -1 }[event.key];
          if (to === undefined || event.altKey) return;
          event.preventDefault();
          go(to);
          [...event.currentTarget.querySelectorAll("button")].at(to % tabs.length)?.focus();
        }}
      >
        {tabs.map(({ id, label, count }, index) => (
          <button
            key={id}
            type="button"
            role="tab"
            id={prefix + index}
            aria-selected={index === at}
            tabIndex={index === at ? 0 : -1}
            onClick={() => open(id)}
          >
            {label} {count !== undefined && <span className="count">{formatNumber(count)}</span>}
          </button>
        ))}
      </div>
      <div role="tabpanel" key={tabs[at]?.id} aria-labelledby={prefix + at} className="stack">
        {tabs[at]?.render()}
      </div>
    </>
  );
}
