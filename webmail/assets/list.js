// Enhances message lists: row buttons that act without reloading the page, dragging to a folder, and a
// list that keeps its place next to the reading pane. Lists also work without this script.
"use strict";
(() => {
	const $ = (s) => document.querySelector(s), form = $("form.mail");
	const rows = () => [...form.querySelectorAll(".rows > li:not([hidden])")];
	const checkbox = (row) => row.querySelector("[name=uid]"), checked = () => rows().filter((r) => checkbox(r)?.checked);
	const openRow = () => form.querySelector(".rows [aria-current]")?.closest("li");
	const keepsRows = (action) => ["read", "unread", "flag", "unflag"].includes(action);

	// Next to the reading pane, the list keeps its scroll position from one page to the next.
	if ($(".panes")) {
		const here = form.dataset.live ?? form.elements.next?.value, first = () => rows()[0]?.id; // the same page has several URLs
		const saved = JSON.parse(sessionStorage.getItem("list")), list = here?.replace(/&(before|after|open)=[^&]*|(before|after)=[^&]*&/g, "");
		if (saved && saved.list === list && (saved.first === first() || saved.here === here)) form.scrollTop = saved.top;
		(openRow() ?? document.activeElement.closest(".rows li"))?.scrollIntoView({block: "nearest"});
		addEventListener("pagehide", () => sessionStorage.setItem("list", JSON.stringify({list, here, first: first(), top: form.scrollTop})));
	}

	// navigate submits fields in the ordinary way, so that the browser shows the response.
	const navigate = (fields) => {
		const f = Object.assign(document.createElement("form"), {method: "post", action: mailboxURL("/act"), hidden: true});
		for (const [name, value] of fields) f.append(Object.assign(document.createElement("input"), {type: "hidden", name, value}));
		document.body.append(f);
		f.submit();
	};

	// send submits fields in the background, one request at a time, and merges the resulting list into the
	// page. If that fails, it submits them again in the ordinary way, which is harmless and shows the error.
	let queue = Promise.resolve(), waiting = 0, notice;
	const send = (fields, hidden = []) => {
		waiting++;
		sessionStorage.removeItem("row"); // mail.js saves it for a shortcut that loads a new page
		queue = queue.then(async () => {
			try {
				const r = await fetch(mailboxURL("/act"), {method: "POST", body: fields, signal: AbortSignal.timeout(30000)});
				const page = new DOMParser().parseFromString(await r.text(), "text/html");
				if (!r.ok || !page.querySelector("form.mail")) throw new Error(r.status);
				dispatchEvent(new CustomEvent("rendered", {detail: page})); // see live.js
				for (const row of hidden) row.hidden = false; // search results stay listed after a move
				showNotice(page.querySelector(".note"));
			} catch {
				navigate(fields);
			}
			waiting--;
		});
	};
	const showNotice = (note) => {
		if (!note) return;
		$(".note")?.remove();
		notice = document.importNode(note, true);
		$("#main").prepend(notice);
		dispatchEvent(new CustomEvent("notice", {detail: notice}));
	};

	// act applies an action to some rows. Rows that move disappear immediately, so that the next key or
	// click applies to the next row. An action that closes the open conversation loads the list page.
	const act = (fields, targets) => {
		const action = fields.get("do"), open = targets.includes(openRow());
		if (fields.has("all") || action === "snooze" || open && action !== "read" && !action.endsWith("flag")) return navigate(fields);
		if (open && action !== "read") { // the pane's toolbar shows the star too
			fields.set("here", $(".open [name=here]").value);
			return navigate(fields);
		}
		if (keepsRows(action)) return send(fields);
		const before = rows(), focused = targets.find((r) => r.contains(document.activeElement));
		for (const row of targets) row.hidden = true, checkbox(row).checked = false;
		if (!checked().length) Object.assign($(".every input"), {checked: false, indeterminate: false});
		if (focused) (before.slice(before.indexOf(focused)).find((r) => !r.hidden) ?? rows().at(-1))?.querySelector("a").focus();
		send(fields, targets);
	};
	// fieldsFor returns the form's fields for an action on one row, or on the selection if row is undefined.
	const fieldsFor = (action, row) => {
		const fields = new URLSearchParams(new FormData(form));
		fields.set("do", action);
		if (row) {
			fields.set("uid", checkbox(row).value);
			fields.delete("all");
		}
		return fields;
	};

	addEventListener("submit", (e) => {
		const button = e.submitter;
		if (e.target === form && button?.name === "row") {
			const row = button.closest("li"), fields = fieldsFor(button.value.split(" ")[0], row);
			fields.set("row", button.value);
			act(fields, [row]);
		} else if (e.target === form && button?.name === "do" && $(".open") && button.value && (button.value !== "move" || form.elements.to.value)) {
			act(fieldsFor(button.value), checked()); // a new page would close the open conversation
		} else if (notice?.contains(e.target) && e.target.matches("[action$='/act']")) {
			const fields = new URLSearchParams(new FormData(e.target, button));
			fields.set("next", form.elements.next?.value ?? fields.get("next"));
			if (notice.contains(document.activeElement)) rows()[0]?.querySelector("a").focus({preventScroll: true});
			notice.remove();
			send(fields);
		} else {
			return;
		}
		e.preventDefault();
	});

	// The second click of a double click lands on the row that has moved up, and deleting has no Undo.
	form.addEventListener("click", (e) => { if (e.detail > 1 && e.target.closest(".quick [value^='delete ']")) e.preventDefault(); });

	// The Undo shortcut refers to the last action, even if the server has not confirmed it yet.
	addEventListener("shortcut", (e) => {
		if (e.detail !== "z" || !waiting) return;
		e.preventDefault();
		queue.then(() => $("[data-key=z]")?.click());
	});

	// Dragging a row moves it. Dragging a selected row moves the whole selection.
	let dragged = [], target;
	const folderOf = (link) => link.pathname === mailboxURL("/") && new URLSearchParams(link.search).get("folder");
	const dropTarget = (e) => {
		const link = dragged.length > 0 && e.target.closest?.("#folders li a:not([aria-current])");
		return link && (folderOf(link) || link.search === "?q=is:starred") ? link : undefined;
	};
	const highlight = (link) => {
		if (link !== target) target?.classList.remove("drop");
		(target = link)?.classList.add("drop");
	};
	const dragText = (everything) => {
		const messages = "flat" in form.dataset, n = dragged.length;
		if (everything) return messages ? tr("Move all messages") : tr("Move all conversations");
		return messages ? trn("Move {n} message", "Move {n} messages", {n}) : trn("Move {n} conversation", "Move {n} conversations", {n});
	};
	form.addEventListener("dragstart", (e) => {
		const row = e.target.closest?.(".rows > li");
		if (!row?.querySelector(".quick")) return; // the mailbox is read-only
		dragged = checkbox(row).checked ? checked() : [row];
		const everything = checkbox(row).checked && form.elements.all?.checked;
		const label = Object.assign(document.createElement("div"), {
			className: "dragging", textContent: dragText(everything),
		});
		document.body.append(label);
		e.dataTransfer.setDragImage(label, -12, -8);
		e.dataTransfer.effectAllowed = "linkMove";
		setTimeout(() => label.remove()); // the browser has copied it by then
		for (const r of dragged) r.classList.add("dragged");
	});
	for (const type of ["dragenter", "dragover"]) addEventListener(type, (e) => {
		highlight(dropTarget(e));
		if (!target) return;
		e.preventDefault();
		e.dataTransfer.dropEffect = "move";
	});
	const endDrag = () => {
		for (const r of dragged) r.classList.remove("dragged");
		dragged = [];
		highlight(undefined);
	};
	addEventListener("dragend", endDrag);
	addEventListener("drop", (e) => {
		const link = dropTarget(e), targets = dragged;
		endDrag();
		if (!link) return;
		e.preventDefault();
		if (userChanged()) return dispatchEvent(new Event("userChanged"));
		const fields = fieldsFor(folderOf(link) ? "move" : "flag", checkbox(targets[0]).checked ? undefined : targets[0]);
		fields.set("to", folderOf(link) || "");
		act(fields, targets);
	});
})();
