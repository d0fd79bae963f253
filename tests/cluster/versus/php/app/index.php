<?php
// Keeps each note as a file.
$path = $_SERVER['DOCUMENT_URI'];
header('Content-Type: text/plain');
if ($path === '/') {
    readfile(__DIR__ . '/release');
} elseif ($path === '/notes') {
    echo implode("\n", array_map('basename', glob('/media/*'))), "\n";
} elseif (!touch('/media/' . basename($path))) {
    http_response_code(500);
}
