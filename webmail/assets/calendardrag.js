// Creates, moves and resizes events with the pointer or the keyboard. It submits ordinary forms, so the
// server asks about series and guests. Times are minutes since 1970 on the user's wall clock.
"use strict";
(() => {
	const $ = (s) => document.querySelector(s), all = (s) => [...document.querySelectorAll(s)];
	const view = $("#calendar"), dialog = $("#cal-new");
	if (!dialog) return;
	const newForm = dialog.firstElementChild;
	const day = 24 * 60, slot = 15;
	const handleSize = 7, dragThreshold = 5; // pixels

	const parse = (text) => Date.parse(text.includes("T") ? text + "Z" : text) / 6e4;
	const floor = (time, step) => Math.floor(time / step) * step;
	const format = (options, start, end) =>
		new Intl.DateTimeFormat(dateLocale, {timeZone: "UTC", hourCycle: view.dataset.clock, ...options}).formatRange(start * 6e4, end * 6e4);
	const clock = {hour: "numeric", minute: "2-digit"}, date = {weekday: "short", day: "numeric", month: "short"};
	const describe = ({start, end, allDay}) => allDay ? format(date, start, end - day) : format({...date, ...clock}, start, end);

	// A period excludes its end. In forms and attributes, an all-day event includes its last day.
	const periodOf = ({dataset}) => {
		const allDay = !dataset.start.includes("T");
		return {start: parse(dataset.start), end: parse(dataset.end) + (allDay ? day : 0), allDay};
	};
	const fill = ({elements}, {start, end, allDay}) => {
		const text = (time) => new Date(time * 6e4).toISOString().slice(0, allDay ? 10 : 16);
		elements.start.value = text(start);
		elements.end.value = text(allDay ? end - day : end);
		elements.allday.value = allDay ? "1" : "";
	};
	const moved = (period, by) => ({...period, start: period.start + by, end: period.end + by});
	const resized = (period, by, step) => {
		const shortest = (period.end - period.start) % step || step;
		return {...period, end: Math.max(period.end + by, period.start + shortest)};
	};

	// edit is the unsaved change: its link (none for a new event), its step (slot or day) and its period.
	let edit;
	let drag; // set while the pointer is down
	const stepAt = (element) => element.closest(".cal-hours") ? slot : day;
	const cells = () => all(edit.step === day ? ".cal-cell" : ".cal-column");
	const clearPreview = () => {
		for (const e of all(".cal-preview")) e.remove();
		for (const e of all(".cal-chosen, .cal-moving")) e.classList.remove("cal-chosen", "cal-moving");
	};
	const cancel = () => {
		clearPreview();
		edit = drag = undefined;
	};
	const preview = (period) => {
		clearPreview();
		edit.period = period;
		edit.link?.classList.add("cal-moving");
		for (const cell of cells()) {
			const midnight = parse(cell.dataset.date);
			const top = Math.max(0, period.start - midnight);
			const bottom = Math.min(day, Math.max(period.end, period.start + 1) - midnight);
			if (bottom <= top) continue;
			if (edit.step === day) {
				cell.classList.add("cal-chosen");
				continue;
			}
			const box = Object.assign(document.createElement("div"), {className: "cal-preview", textContent: format(clock, period.start, period.end)});
			box.style.setProperty("--y", top);
			box.style.setProperty("--h", bottom - top);
			cell.append(box);
		}
	};

	const askTitle = () => {
		fill(newForm, edit.period);
		dialog.querySelector("output").value = describe(edit.period);
		dialog.showModal();
		const box = $(".cal-preview, .cal-chosen").getBoundingClientRect(), width = dialog.offsetWidth + 8;
		const beside = box.right + width < innerWidth ? box.right + 8 : box.left - width;
		dialog.style.setProperty("--left", (box.width > width ? box.left + 160 : beside) + "px");
		dialog.style.setProperty("--top", box.top + "px");
	};
	dialog.addEventListener("close", cancel);
	dialog.addEventListener("mousedown", (e) => { if (e.target === dialog && !newForm.elements.title.value) dialog.close(); });
	newForm.elements.cancel.addEventListener("click", () => dialog.close());
	newForm.elements.more.addEventListener("click", () => location.assign("/calendar/edit?" + new URLSearchParams(new FormData(newForm))));

	const saveMove = () => {
		const {link, period} = edit, form = $("#cal-move"), old = periodOf(link);
		if (period.start === old.start && period.end === old.end) return cancel();
		const params = new URL(link.href).searchParams;
		for (const name of ["calendar", "name", "instance"]) form.elements[name].value = params.get(name) ?? "";
		form.elements.etag.value = link.dataset.etag;
		fill(form, period);
		edit = undefined; // the preview stays until the next page loads
		form.requestSubmit();
	};
	addEventListener("pageshow", (e) => { if (e.persisted) location.reload(); }); // the ETags and the new event's ID are used up

	// timeAt returns the time in the cell that is nearest to the pointer.
	const timeAt = ({clientX: x, clientY: y}) => {
		const distance = (cell) => {
			const box = cell.getBoundingClientRect();
			return Math.max(0, box.left - x, x - box.right) + Math.max(0, box.top - y, y - box.bottom);
		};
		const cell = cells().reduce((a, b) => distance(b) < distance(a) ? b : a);
		const box = cell.getBoundingClientRect();
		const minutes = edit.step === day ? 0 : (y - box.top) / box.height * day;
		return parse(cell.dataset.date) + Math.max(0, Math.min(day - 1, minutes));
	};
	const draggedPeriod = (to) => {
		const {link, step} = edit, {from} = drag;
		if (!link) return {start: floor(Math.min(from, to), step), end: floor(Math.max(from, to), step) + step, allDay: step === day};
		const by = Math.round((to - from) / step) * step;
		return drag.resizes ? resized(periodOf(link), by, step) : moved(periodOf(link), by);
	};

	// A finger scrolls. Its tap arrives as mouse events, so it creates or opens an event.
	let dragged = false; // the click that ends a drag must not open the event
	view.addEventListener("mousedown", (e) => {
		cancel();
		dragged = false;
		const link = e.target.closest("a");
		if (e.button || e.ctrlKey || e.metaKey || !(link ?? e.target).matches("[data-etag], [data-date]")) return;
		e.preventDefault(); // or the browser would drag the link
		edit = {link, step: stepAt(e.target)};
		drag = {down: e, from: timeAt(e)};
		if (!link || link.matches(".cal-cut")) return;
		const box = link.getBoundingClientRect();
		drag.resizes = (edit.step === day ? box.right - e.clientX : box.bottom - e.clientY) <= handleSize;
	});
	addEventListener("mousemove", (e) => {
		if (!drag) return;
		dragged ||= Math.hypot(e.clientX - drag.down.clientX, e.clientY - drag.down.clientY) > dragThreshold;
		if (!dragged) return;
		if (e.clientY > innerHeight - 16) $(".cal-scroll").scrollBy(0, 12);
		if (edit.step === slot && e.clientY < $(".cal-row").getBoundingClientRect().bottom) $(".cal-scroll").scrollBy(0, -12);
		preview(draggedPeriod(timeAt(e)));
	});
	addEventListener("mouseup", () => {
		if (!drag) return;
		const start = floor(drag.from, 30), allDay = edit.step === day;
		drag = undefined;
		if (edit.link) return dragged ? saveMove() : cancel();
		if (!dragged) preview({start, end: start + (allDay ? day : 60), allDay});
		askTitle();
	});
	view.addEventListener("click", (e) => { if (dragged && e.detail) e.preventDefault(); });

	addEventListener("keydown", (e) => {
		if (dialog.open || e.ctrlKey || e.metaKey || e.altKey) return;
		if (e.key === "Escape") return cancel();
		const link = e.target.closest?.("[data-etag]");
		if (!link || drag) return;
		if (e.key === "Enter" && edit) {
			e.preventDefault();
			return saveMove();
		}
		const step = stepAt(link), row = step === day ? 7 * day : slot;
		const move = e.shiftKey && {ArrowLeft: -day, ArrowRight: day, ArrowUp: -row, ArrowDown: row}[e.key];
		const resize = {"+": step, "=": step, "-": -step}[e.key];
		if (!move && !resize) return;
		e.preventDefault();
		edit ??= {link, step, period: periodOf(link)};
		preview(move ? moved(edit.period, move) : resized(edit.period, resize, step));
		$(".cal-preview")?.scrollIntoView({block: "nearest"});
		$("#cal-status").textContent = describe(edit.period);
	});
	view.addEventListener("focusout", (e) => { if (!drag && e.target === edit?.link) cancel(); });
})();
