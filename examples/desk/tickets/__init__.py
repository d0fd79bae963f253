"""Tickets with an attachment, of which the worker makes a preview."""
