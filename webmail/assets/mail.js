// Progressive enhancements for all pages. Every page also works without this script.
"use strict";
(() => {
	const $ = (s) => document.querySelector(s), all = (s) => [...document.querySelectorAll(s)];

	// If a different user has logged in from another tab, block forms: they would act on that user's account.
	const {user, zone: timeZone} = document.documentElement.dataset;
	window.userChanged = () => Boolean(user) && (document.cookie.match(/(?:^|; )covey_user=(\w+)/)?.[1] ?? user) !== user;
	addEventListener("submit", (e) => {
		if (!userChanged()) return;
		e.preventDefault();
		e.stopImmediatePropagation();
		dispatchEvent(new Event("userChanged"));
	}, true);

	// Format times in the user's chosen time zone and language. The default zone is the browser's.
	const day = (d) => d.toLocaleDateString("en-GB", {timeZone});
	const short = (d, now = new Date()) => day(d) === day(now) ? d.toLocaleTimeString(dateLocale, {timeZone, ...clockFormat})
		: d.toLocaleDateString(dateLocale, {timeZone, day: "numeric", month: "short", year: Math.abs(now - d) < 300 * 864e5 ? undefined : "numeric"});
	const long = (d) => d.toLocaleString(dateLocale, {timeZone, weekday: "short", day: "numeric", month: "short", year: "numeric", ...clockFormat});
	const zoneList = $("#zones");
	if (zoneList) zoneList.append(...Intl.supportedValuesOf("timeZone").map((z) => new Option(z)));
	const formatTimes = (page) => page.querySelectorAll("time").forEach((t) => {
		const d = new Date(t.dateTime);
		if (isNaN(d)) return;
		t.textContent = t.title ? short(d) : long(d);
		if (t.title) t.title = long(d);
	});
	const enhance = (page) => {
		formatTimes(page);
		page.querySelector(".every input")?.removeAttribute("hidden");
	};
	enhance(document);
	addEventListener("fresh", (e) => enhance(e.detail)); // see live.js

	// Date and time inputs use the same zone. If the user has chosen one, the server has already filled
	// them in.
	for (const z of all("input[type=hidden][name=zone]")) z.value = Intl.DateTimeFormat().resolvedOptions().timeZone;
	for (const a of all("a[href*='/write?answer=']")) a.href += "&zone=" + encodeURIComponent(Intl.DateTimeFormat().resolvedOptions().timeZone); // for the "On ... wrote" line
	document.cookie = `covey_zone=${Intl.DateTimeFormat().resolvedOptions().timeZone}; path=/; samesite=lax`;
	const local = (d) => new Date(d - d.getTimezoneOffset() * 6e4).toISOString();
	if (!timeZone) {
		for (const d of all("input[type=datetime-local][name=at]")) d.min = local(new Date()).slice(0, 16), d.value = local(new Date(Date.now() + 36e5)).slice(0, 16);
		for (const d of all("input[type=date][data-at]")) d.value = local(new Date(d.dataset.at)).slice(0, 10);
	}

	// Resize the iframe of an HTML message to fit its content.
	const frames = all("iframe.body");
	if (frames.length) addEventListener("message", (e) => {
		const frame = frames.find((f) => f.contentWindow === e.source), h = frame && e.data ? Number(e.data.height) : NaN;
		if (h > 0) frame.style.height = Math.min(Math.ceil(h), 100000) + "px", frame.classList.add("whole"), restore();
	});
	for (const f of frames) f.contentWindow.postMessage("", "*"); // request the height, in case the first report was missed

	// Start screen readers at the subject of an opened message.
	$(".head h1")?.focus({preventScroll: true});

	// Close a menu on Escape, on a click outside it or on one of its items, and when the focus leaves it.
	const openMenus = () => all(".account[open], .dropdown[open]");
	const closeMenu = (menu) => {
		if (menu.contains(document.activeElement)) menu.firstElementChild.focus();
		menu.open = false;
	};
	for (const type of ["click", "focusin"]) addEventListener(type, (e) => {
		const chosen = type === "click" && e.target.closest?.(".dropdown :is(a, button)");
		const outside = (menu) => !menu.contains(e.target) && (type === "click" || !e.target.contains(menu));
		openMenus().filter((menu) => chosen || outside(menu)).forEach(closeMenu);
	});
	addEventListener("keydown", (e) => { if (e.key === "Escape" && !composing(e)) openMenus().forEach(closeMenu); });
	addEventListener("toggle", (e) => { if (e.target.matches(".answer .dropdown[open]")) e.target.lastElementChild.scrollIntoView({block: "nearest"}); }, true);

	// The contact form is hidden until it is requested, but text that live.js has restored must be seen.
	$(".contact")?.addEventListener("restored", (e) => e.target.classList.add("requested"));

	// Shift-click selects a range of messages, and the header checkbox selects all.
	const boxes = () => all(".rows .pick input"); // live updates add and remove rows
	let lastClicked;
	addEventListener("click", (e) => {
		const list = boxes(), i = list.indexOf(e.target), from = list.indexOf(lastClicked);
		const header = $(".every input"), everything = $(".allof input");
		if (e.target === header) for (const b of list) b.checked = header.checked;
		else if (i < 0) return;
		else {
			if (e.shiftKey && from >= 0) for (let n = Math.min(i, from); n <= Math.max(i, from); n++) list[n].checked = e.target.checked;
			lastClicked = e.target;
			const n = list.filter((b) => b.checked).length;
			if (header) Object.assign(header, {checked: n === list.length, indeterminate: n > 0 && n < list.length});
		}
		if (everything && !e.target.checked) everything.checked = false; // or the action would include the rows that were just deselected
	});

	// Restore the scroll position on Back. Browsers do that only for the whole page, not for the list element.
	const pane = $(".panes .open"), main = pane && getComputedStyle(pane).overflowY === "auto" ? pane : $("#main");
	let scrollTimer;
	main?.addEventListener("scroll", () => {
		clearTimeout(scrollTimer);
		scrollTimer = setTimeout(() => history.replaceState({...history.state, top: main.scrollTop}, ""), 100);
	});
	let top = performance.getEntriesByType("navigation")[0]?.type === "back_forward" ? history.state?.top : 0;
	const restore = () => { if (top) main?.scrollTo(0, top); };
	restore();
	setTimeout(() => { top = 0; }, 2000);

	// Gmail-style keyboard shortcuts. An element declares its shortcut in data-key.
	const help = $("#keys"), shortcutsOff = () => localStorage.getItem("keys") === "off";
	if (help) {
		const toggle = help.querySelector("input");
		toggle.checked = !shortcutsOff();
		toggle.addEventListener("change", () => localStorage.setItem("keys", toggle.checked ? "on" : "off"));
	}
	const savedRow = sessionStorage.getItem("row"); // the focused row before a shortcut reloaded the list
	sessionStorage.removeItem("row");
	if (savedRow !== null) all(".rows a").slice(0, Number(savedRow) + 1).at(-1)?.focus();
	$(".panes .open > form")?.addEventListener("submit", (e) => { // continue at the same place in the list
		const at = all(".rows a").indexOf($(".rows [aria-current]"));
		if (at >= 0 && !e.submitter?.value.endsWith("flag")) sessionStorage.setItem("row", at);
	});
	const summaries = all(".sheet > summary"), destinations = {i: "/", s: "/search?q=is:starred", t: "/search?q=in:sent", d: "/search?q=in:drafts"};
	let prefixTime = 0; // when "g" was pressed
	addEventListener("keydown", (e) => {
		let focused = document.activeElement;
		if (focused === document.body) focused = $(".rows :target a") ?? focused; // the row that the user has just returned to
		const typing = $(".letter") && !focused?.closest(".rows") || focused?.matches("input:not([type=checkbox]), textarea, select, [contenteditable]");
		if (typing || composing(e) || e.ctrlKey || e.metaKey || e.altKey || $("dialog[open]")) return;
		if (e.key === "?" && help) return help.showModal();
		if (shortcutsOff()) return;
		const item = focused?.closest(".rows li"), box = item?.querySelector("input");
		const rows = all(".rows a").filter((a) => a.offsetParent), row = rows.indexOf(item?.querySelector("a"));
		// With the reading pane, keys apply to the open conversation unless the user is working in the list.
		const inList = rows.length > 0 && (!pane || Boolean(item || $(".mail [name=uid]:checked")));
		const afterPrefix = Date.now() - prefixTime < 1500;
		prefixTime = e.key === "g" && !afterPrefix ? Date.now() : 0;
		if (afterPrefix) {
			if (!destinations[e.key]) return;
			location = mailboxURL(destinations[e.key]);
		} else if (inList && (e.key === "j" || e.key === "k")) {
			rows[Math.max(0, Math.min(rows.length - 1, row + (e.key === "j" ? 1 : row < 0 ? 1 : -1)))].focus();
		} else if (summaries.length && (e.key === "n" || e.key === "p")) {
			summaries[Math.max(0, Math.min(summaries.length - 1, summaries.indexOf(focused) + (e.key === "n" ? 1 : -1)))].focus();
		} else if (e.key === "o" && (row >= 0 || summaries.includes(focused))) {
			(rows[row] ?? focused).click();
		} else if (e.key === "x" && rows.length && (box || $(".rows [aria-current]"))) {
			(box ?? $(".rows li:has([aria-current]) input"))?.click();
		} else if (dispatchEvent(new CustomEvent("shortcut", {detail: e.key, cancelable: true}))) { // see list.js
			let to = all(`[data-key="${CSS.escape(e.key)}"]`).find((b) => inList || !b.closest(".mail"));
			if (!to) return;
			if (to.form?.matches(".mail") && !to.form.querySelector("[type=checkbox]:checked")) {
				if (!box) return;
				const own = item.querySelector(to.value === "flag" ? ".quick > :last-child" : `.quick [value^="${to.value} "]`);
				own ? to = own : box.checked = true;
			}
			if (row >= 0 && !to.matches("input")) sessionStorage.setItem("row", row);
			to.matches("input") ? to.focus() : to.click();
		}
		e.preventDefault();
	});
})();
