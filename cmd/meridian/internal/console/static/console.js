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

// The parts of the overview that consist of smaller parts.
const GROUPS = '.columns, section, .head, .menu';

// nameOf names a part of the overview, so that a refresh finds its new version. The name leaves out what changes all
// the time: numbers such as ages and lags, and the errors in a notice that has a runbook.
function nameOf(part) {
  if (part.matches(GROUPS)) {
    return `${part.className} ${part.ariaLabel ?? part.querySelector(':scope > :is(h2, h3)')?.textContent}`;
  }
  const runbook = part.matches('.notice') ? part.querySelector('a') : null;
  return (runbook ?? part).textContent.replace(/(?<![\w-])\d[\w.:]*/g, '');
}

function isSelected(part) {
  const selection = getSelection();
  return !selection.isCollapsed && selection.getRangeAt(0).intersectsNode(part);
}

// updatePart returns the element to show for a part that has the new version next. A selected part stays, and is marked
// if it is out of date.
function updatePart(part, next) {
  if (part.matches(GROUPS)) {
    if (next.id) {
      part.id = next.id; // Boxes are numbered anew on each page.
    }
    updateGroup(part, next);
    return part;
  }
  part.removeAttribute('data-paused');
  if (part.isEqualNode(next)) {
    return part;
  }
  if (isSelected(part)) {
    part.setAttribute('data-paused', '');
    return part;
  }
  return next;
}

// updateGroup gives a group the parts of next. It leaves the parts that stay in place, because moving them would close
// an open box and drop the selection.
function updateGroup(group, next) {
  const unmatched = [...group.children];
  const parts = [...next.children].map((part) => {
    const at = unmatched.findIndex((old) => nameOf(old) === nameOf(part));
    return at < 0 ? part : updatePart(unmatched.splice(at, 1)[0], part);
  });
  [...group.children].filter((old) => !parts.includes(old)).forEach((old) => old.remove());
  for (const [i, part] of parts.entries()) {
    if (group.children[i] !== part) {
      group.insertBefore(part, group.children[i] ?? null);
    }
  }
}

// identify names a control by its region and its label, which stay the same when warnings come and go.
function identify(element) {
  return `${element.closest('section')?.ariaLabel} ${element.ariaLabel ?? element.textContent}`;
}

// The control that had the focus and is missing from the overview, for example while its region is slow.
let lostFocus = null;

// replaceOverview shows the content of a new copy of the page, and keeps the keyboard focus.
function replaceOverview(page) {
  const live = document.getElementById('live');
  const focusable = () => [...live.querySelectorAll('a, button, [tabindex]')];
  let focused = document.activeElement === document.body ? lostFocus : null;
  if (live.contains(document.activeElement)) {
    focused = identify(document.activeElement);
  }
  const next = page.getElementById('live');
  live.dataset.refreshSeconds = next.dataset.refreshSeconds;
  updateGroup(live, next);
  const target = focusable().find((element) => identify(element) === focused);
  target?.focus({ preventScroll: true });
  lostFocus = target ? null : focused;
  const exception = live.querySelector('[data-paused]') ? ', except for the selected text' : '';
  document.getElementById('updated').textContent = page.getElementById('updated').textContent + exception;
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

// After Back, the browser may show the page as it was left, with the text of the next search in its form.
addEventListener('pageshow', (event) => {
  if (event.persisted) {
    document.querySelector('form')?.reset();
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
