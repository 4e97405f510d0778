// Copies commands, refreshes the overview, and stores the pages' address. The pages are complete without this script.
'use strict';

// How long a refresh may take before the page says that it may be out of date. The console itself waits three
// seconds for a region.
const SLOW_MILLISECONDS = 5000;

async function copyCommand(button) {
  const code = button.closest('.command').querySelector('code');
  try {
    await navigator.clipboard.writeText(code.textContent);
    button.textContent = 'Copied';
  } catch {
    getSelection().selectAllChildren(code); // The browser denies the clipboard, so the user copies the selection.
    button.textContent = 'Selected';
  }
  button.addEventListener('blur', () => (button.textContent = 'Copy'), { once: true });
}

// isBusy reports whether replacing the content would interrupt the user.
function isBusy() {
  return document.querySelector(':popover-open') !== null || !getSelection().isCollapsed;
}

// stateOf summarizes the overview by its states, rows and commands, and the runbook of each notice. It leaves out numbers
// and sentences, because lags, ages and the request ids in errors change all the time.
function stateOf(page) {
  const parts = page.querySelectorAll('#live :is(.badge, circle, th, .command code, .notice)');
  const textOf = (part) => (part.matches('.notice') ? part.querySelector('a') : part)?.textContent.replace(/\d+/g, '');
  return [...parts].map((part) => `${part.classList} ${textOf(part)}`).join();
}

let shownState = stateOf(document);

// identify names a control by its region and its label, which stay the same when warnings come and go.
function identify(element) {
  return `${element.closest('section')?.ariaLabel} ${element.ariaLabel ?? element.textContent}`;
}

// The control that had the focus and is missing from the overview, for example while its region is slow.
let lostFocus = null;

// replaceOverview shows the content of a new copy of the page, and keeps the keyboard focus and an open box. It
// drops a selection only for a changed state.
function replaceOverview(page) {
  if (isBusy() && stateOf(page) === shownState) {
    return;
  }
  shownState = stateOf(page);
  const live = document.getElementById('live');
  const focusable = () => [...live.querySelectorAll('a, button, [tabindex]')];
  let focused = document.activeElement === document.body ? lostFocus : null;
  if (live.contains(document.activeElement)) {
    focused = identify(document.activeElement);
  }
  const next = page.getElementById('live');
  live.dataset.refreshSeconds = next.dataset.refreshSeconds;
  const openBoxes = [...live.querySelectorAll(':popover-open')].map(identify);
  live.replaceChildren(...next.childNodes);
  [...live.querySelectorAll('[popover]')].find((box) => openBoxes.includes(identify(box)))?.showPopover();
  const target = focusable().find((element) => identify(element) === focused);
  target?.focus({ preventScroll: true });
  lostFocus = target ? null : focused;
  document.getElementById('updated').textContent = page.getElementById('updated').textContent;
}

// showEnd stops the refreshes, and shows why the console no longer admits this browser.
function showEnd(checkbox, reason) {
  checkbox.checked = false;
  checkbox.disabled = true;
  const notice = document.getElementById('ended');
  notice.textContent = `This page is out of date. ${reason}`;
  notice.hidden = false;
}

async function refreshOverview(checkbox) {
  const stale = document.getElementById('stale');
  const waiting = document.getElementById('waiting');
  const timer = setTimeout(() => (waiting.hidden = false), SLOW_MILLISECONDS);
  try {
    const response = await fetch(location.href, { headers: { 'Meridian-Refresh': '1' } }); // does not count as use
    const text = await response.text();
    if (response.status === 403) {
      showEnd(checkbox, text);
    } else if (!response.ok) {
      throw new Error(`status ${response.status}`);
    } else if (checkbox.checked) {
      replaceOverview(new DOMParser().parseFromString(text, 'text/html'));
    }
    stale.hidden = true;
  } catch {
    stale.hidden = false;
  }
  clearTimeout(timer);
  waiting.hidden = true;
}

// keepRefreshing makes no calls while the tab is hidden, because each call is a record in the audit log. The time
// that the last refresh took counts toward the interval.
function keepRefreshing(checkbox, elapsed = 0) {
  setTimeout(async () => {
    const start = performance.now();
    if (checkbox.checked && !document.hidden) {
      await refreshOverview(checkbox);
    }
    keepRefreshing(checkbox, performance.now() - start);
  }, Math.max(2000, 1000 * document.getElementById('live').dataset.refreshSeconds - elapsed));
}

document.addEventListener('click', (event) => {
  const button = event.target.closest('[data-copy]');
  if (button) {
    copyCommand(button);
  }
});

// The Tab key stays within an open box of commands.
document.addEventListener('keydown', (event) => {
  const buttons = [...document.querySelectorAll(':popover-open button')];
  if (event.key === 'Tab' && buttons.length > 0) {
    event.preventDefault();
    const at = buttons.indexOf(document.activeElement);
    buttons.at(event.shiftKey ? Math.max(at, 0) - 1 : (at + 1) % buttons.length).focus();
  }
});

const refreshCheckbox = document.getElementById('refresh');
if (refreshCheckbox) {
  refreshCheckbox.parentElement.hidden = false;
  keepRefreshing(refreshCheckbox);
  document.addEventListener('visibilitychange', () => {
    if (refreshCheckbox.checked && !document.hidden) {
      refreshOverview(refreshCheckbox);
    }
  });
}

localStorage.setItem('home', new URL('..', document.currentScript.src).pathname); // for resume.js
